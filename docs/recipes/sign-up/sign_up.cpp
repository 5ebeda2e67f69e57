// A sign-up that waits for the user to verify an email address.
#include <chrono>
#include <stepd/messages.hpp>
#include <string>

namespace sign_up {

// Published by the application.
struct Requested {
  std::string name, email, token;
};
STEPD_MESSAGE(Requested, "sign_up.requested", name, email, token)

struct LinkOpened {
  std::string token;
};
STEPD_MESSAGE(LinkOpened, "sign_up.link_opened", token)

// Published by the saga.
struct SendMail {
  std::string user, name, email, token;
};
STEPD_MESSAGE(SendMail, "sign_up.send_mail", user, name, email, token)

struct Verified {
  std::string email;
};
STEPD_MESSAGE(Verified, "sign_up.verified", email)

struct Abandoned {
  std::string email, reason;
};
STEPD_MESSAGE(Abandoned, "sign_up.abandoned", email, reason)

struct State {
  std::string email, token;
};
BOOST_DESCRIBE_STRUCT(State, (), (email, token))
using Saga = stepd::SagaCall<State>;

void start(Saga& saga, const Requested& request) {
  const auto verify_within = saga.configuration<std::chrono::seconds>("verify_within");
  saga.state = {request.email, request.token};
  saga.publish(SendMail{saga.letter().correlation, request.name, request.email, request.token});
  saga.timeout("unverified", verify_within.value_or(std::chrono::hours(24)));
}

void verify(Saga& saga, const LinkOpened& link) {
  if (link.token != saga.state.token) return;
  saga.publish(Verified{saga.state.email});
  saga.complete();
}

void abandon(Saga& saga, const std::string& reason) {
  saga.publish(Abandoned{saga.state.email, reason});
  saga.complete();
}

void mail_failed(Saga& saga, const stepd::Fault<SendMail>& fault) {
  if (fault.message.token != saga.state.token) return;  // the mail of an earlier sign-up
  abandon(saga, fault.error_code);
}

}  // namespace sign_up

STEPD_PLUGIN("sign_up", "1.0.0", plugin) {
  using namespace sign_up;
  plugin.message_saga<State>("sign_up.saga")
      .initiated_by<Requested>(start)
      .orchestrates<LinkOpened>(verify)
      .on_timeout("unverified", [](Saga& saga) { abandon(saga, "expired"); })
      .faults<SendMail>(mail_failed)
      .restarts();
}
