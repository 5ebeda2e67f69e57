// Steps that between them ask a host for everything it offers, through the SDK's C++ face. What
// they return is told in tests/abi/README.md; everything.c does the same without the face.
#include <poll.h>

#include <chrono>
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <optional>
#include <stepd/messages.hpp>
#include <stepd/workflow.hpp>
#include <string>

namespace everything {

using namespace std::chrono_literals;

struct Settings {
  std::optional<std::string> greeting;
};
BOOST_DESCRIBE_STRUCT(Settings, (), (greeting))

struct Word {
  std::string word;
  bool in_doubt = false;
};
BOOST_DESCRIBE_STRUCT(Word, (), (word, in_doubt))

struct Kept {
  std::string word;
  std::string greeting;
};
BOOST_DESCRIBE_STRUCT(Kept, (), (word, greeting))

class Keep : public stepd::SagaStep<Word, Kept> {
 public:
  explicit Keep(std::shared_ptr<const Settings> settings) : settings_(std::move(settings)) {}

  Kept execute(stepd::Context& context, const Word& word) {
    context.heartbeat();
    context.progress(0.5, "half");
    context.throw_if_stop_requested();
    context.remember("word", [&word] { return word.word; });
    context.info("kept", {{"word", word.word}});
    if (word.in_doubt) throw stepd::EffectUnknown{"in_doubt", "nobody heard whether it was kept"};
    return kept(word);
  }
  stepd::ProbeAnswer<Kept> probe(stepd::Context& context, const Word& word) {
    if (!context.remembered<std::string>("word", stepd::Phase::execute)) {
      return stepd::TookNoEffect{};
    }
    return stepd::TookEffect<Kept>{kept(word)};
  }
  void compensate(stepd::Context& context, const Word& word, const std::optional<Kept>& kept) {
    context.info(kept ? "let go" : "never kept", {{"word", word.word}});
  }

 private:
  [[nodiscard]] Kept kept(const Word& word) const {
    return {word.word, settings_->greeting.value_or("none")};
  }

  std::shared_ptr<const Settings> settings_;
};

struct Number {
  std::int64_t number = 0;
};
BOOST_DESCRIBE_STRUCT(Number, (), (number))

Number try_again(stepd::Context& context) {
  const auto before = context.checkpoint<Number>();
  context.save_checkpoint(Number{1});
  if (!before) throw stepd::RetryAfter{1ms, "busy", "the first try fails", {{"try", 1}}};
  return *before;
}

/// In each way there is, one after the other.
Number wait(stepd::Context& context) {
  context.sleep(1ms);
  context.sleep_durably("nap", 1ms);
  const std::string key(context.execute_key());
  context.send_event(key, Number{7});
  const auto event = context.wait_for<Number>(key, 1min);
  const auto waits = context.checkpoint<Number>().value_or(Number{0}).number;
  if (waits == 0) {
    context.checkpoint_with_answer(Number{1});
    context.suspend_for(1ms);
  }
  if (waits == 1) {
    context.checkpoint_with_answer(Number{2});
    context.suspend_until(context.now() + 1ms);
  }
  return event ? event->data : Number{};
}

class Split : public stepd::SagaStep<void, Number> {
 public:
  Number execute(stepd::Context& context, const stepd::Nothing&) {
    for (const char* const word : {"a", "b"}) context.spawn(word, job(word));
    if (context.settled_children(0).empty()) context.suspend_for_another_child(0);
    context.wait_for_children();
    Number kept;
    for (const char* const word : {"a", "b"}) {
      const auto child = context.child<Kept>(word);
      if (child && child->output && child->output->word == word) ++kept.number;
    }
    return kept;
  }
  void compensate(stepd::Context& context, const stepd::Nothing&, const std::optional<Number>&) {
    context.undo_children();
    context.wait_for_children();
    context.require_children_undone();
  }

 private:
  static boost::json::value job(const char* word) {
    return {{"name", "part"},
            {"steps", {{{"id", "it"}, {"step", PLUGIN_ID ".keep"}, {"args", {{"word", word}}}}}}};
  }
};

void refuse(stepd::Context& context) {
  const auto kept = context.output_of<Kept>("keep");
  const std::string word = kept ? kept->word : "nothing";
  throw stepd::Refused{"no_use", "there is no use for " + word, {{"word", word}}};
}

/// So many milliseconds, or until it is asked to stop.
void linger(stepd::Context& context, const Number& span) {
  pollfd stop{context.stop_fd(), POLLIN, 0};
  ::poll(&stop, 1, static_cast<int>(span.number));
  context.throw_if_stop_requested();
}

struct Begin {
  std::string word;
};
STEPD_MESSAGE(Begin, PLUGIN_ID ".begin", word)
struct Told {
  std::string word;
};
STEPD_MESSAGE(Told, PLUGIN_ID ".told", word)
struct Heard {
  std::string word;
};
STEPD_MESSAGE(Heard, PLUGIN_ID ".heard", word)
struct Over {
  std::string word;
};
STEPD_MESSAGE(Over, PLUGIN_ID ".over", word)

void tell(stepd::Context& context, const Told& told) {
  context.publish(told, {.name = "told", .headers = {{"trace", context.facts().tracestate()}}});
}

void listen(stepd::Context& context, const Told& told) {
  const auto letter = context.letter();
  if (!letter) throw stepd::Refused{"no_message", "there is nothing to listen to"};
  context.publish(Heard{told.word});
}

struct Talk {
  std::string word;
};
BOOST_DESCRIBE_STRUCT(Talk, (), (word))

void describe_talk(stepd::Plugin& plugin) {
  using Saga = stepd::SagaCall<Talk>;
  const auto end = [](Saga& saga, const std::string& word) {
    saga.publish(Over{word});
    saga.complete();
  };
  plugin.message_saga<Talk>(PLUGIN_ID ".talk")
      .initiated_by<Begin>([](Saga& saga, const Begin& begin) {
        saga.state.word = begin.word;
        saga.timeout("silence", 1h);
        saga.timeout("haste", 1s);
        saga.cancel_timeout("haste");
        saga.publish(Told{begin.word});
      })
      .orchestrates<Heard>([end](Saga& saga, const Heard& heard) {
        end(saga, heard.word == saga.state.word ? heard.word : "misheard");
      })
      .faults<Told>([end](Saga& saga, const stepd::Fault<Told>&) { end(saga, "unheard"); })
      .on_timeout("silence", [end](Saga& saga) { end(saga, "silence"); })
      .on_timeout("haste", [end](Saga& saga) { end(saga, "haste"); });
}

/// This step always fails. Its effect is `none` if it says so, or if its word makes it read-only.
void look(stepd::Context&, const Told& told) {
  throw stepd::Retry{
      .code = "unseen", .message = "there is nothing to see", .no_effect = told.word == "nothing"};
}

Told plan(stepd::Flow& flow, const Told& told) {
  return {flow.run<Keep>({.word = told.word}).word};
}

Told outermost(stepd::Context& context) {
  return {std::string(context.facts().outermost_job_id())};
}

Number request(stepd::Context& context) { return {context.facts().request_timeout(7s).count()}; }

void say(stepd::Context& context, const Told& told) { context.stream(told); }

Told hand_on(stepd::Context& context, const Told& told) {
  std::filesystem::create_directory(context.scratch() + "/made");
  std::filesystem::create_directory(context.files() + "/" PLUGIN_ID);
  context.submit<Keep>({.word = told.word}, {{"name", PLUGIN_ID}});
  return {std::string(context.facts().first_job_id())};
}

}  // namespace everything

STEPD_PLUGIN(PLUGIN_ID, "1.0.0", plugin) {
  using namespace everything;
  const auto settings = std::make_shared<Settings>();
  const stepd::RetryPolicy soon{.attempts_max = 5, .initial = 10ms};
  plugin.defaults("1.4");
  plugin.on_init<Settings>([settings](const Settings& given) { *settings = given; });
  plugin.on_quiesce([](std::chrono::milliseconds) { std::fputs(PLUGIN_ID " is quiet\n", stderr); });
  plugin.saga<Keep>(PLUGIN_ID ".keep", std::shared_ptr<const Settings>(settings))
      .default_value(&Word::in_doubt, false)
      .retry(soon);
  plugin.step<try_again>(PLUGIN_ID ".try_again").retry(soon);
  plugin.step<wait>(PLUGIN_ID ".wait");
  plugin.saga<Split>(PLUGIN_ID ".split");
  plugin.step<refuse>(PLUGIN_ID ".refuse");
  plugin.step<linger>(PLUGIN_ID ".linger").timeout(1h);
  plugin.step<tell>(PLUGIN_ID ".tell");
  plugin.consumer<Told>(PLUGIN_ID ".listen", listen);
  describe_talk(plugin);
  plugin.step<look>(PLUGIN_ID ".look").read_only_if("word", {"read"}).retry({.attempts_max = 1});
  plugin.workflow<plan>(PLUGIN_ID ".plan");
  plugin.step<outermost>(PLUGIN_ID ".outermost");
  plugin.step<request>(PLUGIN_ID ".request").sends_requests({.timeout = 7s, .has_barrier = true});
  plugin.step<say>(PLUGIN_ID ".say");
  plugin.step<hand_on>(PLUGIN_ID ".hand_on").outage(7s).priority(3);
}
