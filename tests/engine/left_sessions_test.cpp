#include "host/core/engine/left_sessions.hpp"

#include <catch2/catch.hpp>

namespace stepd::engine {

TEST_CASE("U24: a call is lacked only once its whole roster has returned without it") {
  constexpr ModuleHash pool{7};
  constexpr Duration kept = std::chrono::minutes(3);
  const SteadyPoint first_return{};
  const SteadyPoint last_return = first_return + std::chrono::seconds(2);
  const CallId named{{1}, 1};
  const CallId unnamed{{2}, 1};
  StepState step;
  step.module = pool;
  step.worker.session_token = 10 + 200;
  LeftSessions sessions;

  sessions.add({.run = 1, .pool = pool, .share = 10, .named = {named}}, first_return, kept);
  sessions.add({.run = 1, .pool = pool, .share = 10}, first_return, kept);
  sessions.add({.run = 2, .pool = pool, .share = 200}, first_return, kept);
  CHECK_FALSE(sessions.lacked_since(unnamed, step));

  sessions.add({.run = 1, .pool = pool, .share = 200}, last_return, kept);
  CHECK(sessions.lacked_since(unnamed, step) == last_return);
  CHECK_FALSE(sessions.lacked_since(named, step));
}

}  // namespace stepd::engine
