#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

/// "mail.render, mail.send"; of one that posts, where to.
std::string steps_text(const json::object& subscription) {
  const json::array& steps = list_at(subscription, "steps");
  std::string text;
  for (const json::value& entry : steps) {
    if (!entry.is_object()) continue;
    const json::object& step = entry.get_object();
    if (!text.empty()) text += ", ";
    text += text_at(step, "step");
    const std::string url = text_at(object_at(step, "args"), "url");
    if (!url.empty()) text += " " + url;
  }
  return text;
}

std::string kind_text(const json::object& subscription) {
  if (!subscription.contains("starts")) {
    return text_at(subscription, "kind") + (true_at(subscription, "ordered") ? "" : ", unordered");
  }
  return true_at(subscription, "starts") ? "function: start" : "function: join";
}

std::string made_by(const json::object& subscription) {
  return std::string(true_at(subscription, "by_plugin") ? "its plugin" : "an operator") +
         (true_at(subscription, "once") ? ", once" : "");
}

}  // namespace

/// With --quiet what `subscription delete` wants to know of each.
ExitCode view_subscriptions(const Session& session, const Answered& answered) {
  Table table({"TYPE", "SUBSCRIBER", "KIND", "MADE BY", "STEPS"});
  std::string names;
  for (const json::value& entry : list_at(answered.document, "subscriptions")) {
    if (!entry.is_object()) continue;
    const json::object& subscription = entry.get_object();
    names +=
        escaped(text_at(subscription, "type") + " " + text_at(subscription, "subscriber")) + "\n";
    table.add({{text_at(subscription, "type")},
               {text_at(subscription, "subscriber")},
               {kind_text(subscription)},
               {made_by(subscription), Tone::dim},
               {steps_text(subscription)}});
  }
  if (session.output.quiet()) {
    session.output.print(names);
  } else if (names.empty()) {
    session.output.note("no subscriptions (create one: stepctl subscription add)\n");
  } else {
    session.output.print(table.text(session.output.out()));
  }
  return ExitCode::done;
}

ExitCode view_added(const Session& session, const Answered& answered) {
  const json::object& made = answered.document;
  const std::string subscriber = text_at(made, "subscriber");
  session.output.note(warnings_text(made, "", session.output.err()));
  if (session.output.quiet()) {
    session.output.print(escaped(subscriber) + "\n");
    return ExitCode::done;
  }
  const std::string which = true_at(made, "once") ? "the next " : "";
  session.output.print(
      printable(subscriber + " is subscribed to " + which + text_at(made, "type")) + "\n");
  return ExitCode::done;
}

ExitCode view_ended(const Session& session, const Answered& answered) {
  const json::object& ended = answered.document;
  session.output.note(printable("the subscription of " + text_at(ended, "subscriber") + " to " +
                                text_at(ended, "type") + " is deleted") +
                      "\n");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
