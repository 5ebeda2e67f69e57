#include <optional>
#include <stepd/messages.hpp>
#include <string>

namespace message {

struct Wanted {
  std::string type;
  stepd::JsonText body;
  std::optional<std::string> correlation;
  std::optional<std::string> to;
  std::optional<std::string> id;
};
BOOST_DESCRIBE_STRUCT(Wanted, (), (type, body, correlation, to, id))

struct Published {
  std::string id;
};
BOOST_DESCRIBE_STRUCT(Published, (), (id))

Published publish(stepd::Context& context, const Wanted& wanted) {
  // Said here, so that whoever reads the job's output finds the message.
  const std::string own = std::string(context.idempotency_key()) + "/message";
  const std::string id = wanted.id.value_or(own);
  context.publish_as(
      wanted.type, wanted.body,
      {.correlation = wanted.correlation.value_or(""), .to = wanted.to.value_or(""), .id = id});
  return {id};
}

}  // namespace message

STEPD_PLUGIN("message", "1.0.7", plugin) {
  using message::Wanted;
  plugin.step<message::publish>("message.publish")
      .title("Publish a message")
      .description("To all that hear its type, together with the success of this step.")
      .default_value(&Wanted::body, stepd::JsonText("{}"));
}
