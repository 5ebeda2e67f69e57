#include <catch2/catch.hpp>
#include <chrono>
#include <future>
#include <string>
#include <vector>

#include "plugins/mail/smtp.hpp"
#include "tests/mail/mail_server.hpp"
#include "tests/mail/played_server.hpp"

namespace {

/// Takes two mails, and ends the session at a third with these words. Answers with how many it
/// took.
int take_two(const PlayedServer::Line& line, const std::string& enough) {
  int taken = 0;
  line.say("220 played.test ready\r\n");
  for (auto command = line.hear(); !command.empty(); command = line.hear()) {
    if (taken == 2) {
      line.say(enough);
      break;
    }
    if (command == "DATA") {
      line.say("354 go on\r\n");
      line.hear_message();
      ++taken;
    }
    line.say("250 fine\r\n");
  }
  return taken;
}

mail::Server server_of(const PlayedServer& played) {
  return {
      .url = "smtp://127.0.0.1:" + std::to_string(played.settings().at("port").to_number<int>()),
      .security = mail::Security::none};
}

mail::Course hello_to(const mail::Server& server) {
  return mail::deliver(server, {.from = "a@example.org", .to = {"b@example.org"}},
                       {.text = "hello"}, {.timeout = std::chrono::seconds{30}});
}

/// How many of five mails each session has brought.
std::vector<int> sessions_of_five(bool is_beside_another, const std::string& enough) {
  std::vector<int> sessions;
  {
    const PlayedServer played{
        [&](const auto& line) { sessions.push_back(take_two(line, enough)); }};
    const mail::Server server = server_of(played);
    std::optional<mail::Sessions::Turn> another;
    if (is_beside_another) another.emplace(*server.sessions);
    for (int number = 0; number < 5; ++number) {
      CHECK(hello_to(server).is_accepted());
    }
  }
  return sessions;
}

}  // namespace

TEST_CASE("mails that overlap share a session until the server has had enough") {
  const std::string enough = GENERATE("421 too many\r\n", "554 too many\r\n", "");

  CHECK(sessions_of_five(true, enough) == std::vector{2, 2, 1});
}

TEST_CASE("a mail that is alone leaves no session open") {
  CHECK(sessions_of_five(false, "") == std::vector{1, 1, 1, 1, 1});
}

TEST_CASE("a session that is kept makes room at a server that serves one at a time") {
  std::future<mail::Course> second;
  bool is_second_begun = false;
  std::function<mail::Course()> send;
  const PlayedServer played{[&](const auto& line) {
    if (!std::exchange(is_second_begun, true)) {
      second = std::async(std::launch::async, send);
      played.wait_for_another();
    }
    take_two(line, "");
  }};
  const mail::Server server = server_of(played);
  send = [&] { return hello_to(server); };

  CHECK(send().is_accepted());

  CHECK(second.get().is_accepted());
}

TEST_CASE("a session under TLS with a login takes mail after mail") {
  const auto settings = mail_server().settings();
  const mail::Server server{
      .url = "smtp://127.0.0.1:" + std::to_string(settings.at("port").to_number<int>()),
      .user = "stepd",
      .password = "secret",
      .ca_file = mail_server().certificate().string()};
  mail_server().forget_mails();
  const mail::Sessions::Turn another{*server.sessions};

  for (int number = 0; number < 3; ++number) CHECK(hello_to(server).is_accepted());

  CHECK(mail_server().mails(3).size() == 3);
}
