#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

/// "mail.render, mail.send"; of one that posts, where to.
std::string steps_text(const api::SubscriptionsSubscription& subscription) {
  std::string text;
  for (const auto& step : items_of(subscription.steps)) {
    if (!text.empty()) text += ", ";
    text += step.step;
    const std::string url = text_at(object_of(step.args), "url");
    if (!url.empty()) text += " " + url;
  }
  return text;
}

std::string kind_text(const api::SubscriptionsSubscription& subscription) {
  if (!subscription.starts) return subscription.kind + (subscription.ordered ? "" : ", unordered");
  return *subscription.starts ? "function: start" : "function: join";
}

std::string made_by(const api::SubscriptionsSubscription& subscription) {
  return std::string(subscription.by_plugin ? "its plugin" : "an operator") +
         (subscription.once ? ", once" : "");
}

}  // namespace

/// With --quiet what `subscription delete` wants to know of each.
ExitCode view_subscriptions(const Session& session, const Answered& answered) {
  Table table({"TYPE", "SUBSCRIBER", "KIND", "MADE BY", "STEPS"});
  std::string names;
  for (const auto& subscription : answered.as<api::Subscriptions>().subscriptions) {
    names += escaped(subscription.type + " " + subscription.subscriber) + "\n";
    table.add({{subscription.type},
               {subscription.subscriber},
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
  const auto made = answered.as<api::SubscriptionAdded>();
  for (const api::Remark& warning : made.warnings) {
    session.output.note(warning_line(warning, "", session.output.err()));
  }
  if (session.output.quiet()) {
    session.output.print(escaped(made.subscriber) + "\n");
    return ExitCode::done;
  }
  const std::string which = made.once ? "the next " : "";
  session.output.print(printable(made.subscriber + " is subscribed to " + which + made.type) +
                       "\n");
  return ExitCode::done;
}

ExitCode view_ended(const Session& session, const Answered& answered) {
  const auto ended = answered.as<api::SubscriptionEnded>();
  session.output.note(
      printable("the subscription of " + ended.subscriber + " to " + ended.type + " is deleted") +
      "\n");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
