#include <boost/json/parse.hpp>
#include <boost/json/value.hpp>
#include <catch2/catch.hpp>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <string>

#include "tests/mail/mail_server.hpp"
#include "tests/mail/mail_step.hpp"
#include "tests/support/temporary_folder.hpp"

using namespace std::chrono_literals;
using boost::json::object;
using boost::json::value;
using Catch::Contains;
using stepd::testing::Outcome;

TEST_CASE("what the server refuses for good is refused in its words and nobody gets the mail") {
  mail_server().forget_mails();
  MailStep step{mail_server().settings()};

  const auto unknown =
      step.execute(letter_with({{"to", {"ada@example.org", "nobody@example.org"}}}));
  const auto large = step.execute(letter_with({{"text", std::string(2 << 20, 'x')}}));

  CHECK(unknown.outcome == Outcome::refused);
  CHECK(unknown.code == "smtp_550");
  CHECK_THAT(unknown.message, Contains("RCPT TO:<nobody@example.org>: 550 no such person here"));
  CHECK(large.outcome == Outcome::refused);
  CHECK(large.code == "smtp_552");
  // Only the mail after them has come.
  REQUIRE(step.execute(letter_with()).outcome == Outcome::succeeded);
  CHECK(mail_server().mails(1).size() == 1);
}

TEST_CASE("what the server puts off is tried again") {
  MailStep step{mail_server().settings()};

  const auto ending = step.execute(letter_with({{"to", {"later@example.org"}}}));

  CHECK(ending.outcome == Outcome::retry);
  CHECK(ending.code == "smtp_451");
  CHECK_THAT(ending.message, Contains("451 greylisted"));
}

TEST_CASE("a wrong password is tried again slowly and not told") {
  auto settings = mail_server().settings();
  settings["user"] = "stepd";
  settings["password"] = "Tr0mbone";
  MailStep step{settings};

  const auto ending = step.execute(letter_with());

  CHECK(ending.outcome == Outcome::retry);
  CHECK(ending.code == "login_refused");
  CHECK(ending.retry_after == 1min);
  CHECK_THAT(ending.message, Contains("535") && !Contains("Tr0mbone"));
}

TEST_CASE("a server that cannot prove its name gets no mail") {
  auto settings = mail_server().settings(GENERATE("tls", "starttls"));
  settings["ca_file"] = "";
  MailStep step{settings};

  const auto ending = step.execute(letter_with());

  CHECK(ending.outcome == Outcome::retry);
  CHECK(ending.code == "tls");
  CHECK_THAT(ending.message, Contains("certificate"));
}

TEST_CASE("nobody at the port is tried again") {
  auto settings = mail_server().settings();
  settings["port"] = free_port();
  MailStep step{settings};

  const auto ending = step.execute(letter_with());

  CHECK(ending.outcome == Outcome::retry);
  CHECK(ending.code == "unreachable");
}

TEST_CASE("a letter that no server could send is refused and the member is named") {
  struct Row {
    std::string wrong;
    std::string code;
    std::string where;
  };
  const Row row = GENERATE(values<Row>({
      {R"({"to": ["ada"]})", "bad_address", "/to/0"},
      {R"({"to": ["a@example.org, b@example.org"]})", "bad_address", "/to/0"},
      {R"({"to": ["A <a@example.org>, B <b@example.org>"]})", "bad_address", "/to/0"},
      {R"({"to": ["a@example.org>\r\nRCPT TO:<b@example.org"]})", "bad_address", "/to/0"},
      {R"({"cc": ["Ada\r\nBcc: b@example.org <a@example.org>"]})", "bad_address", "/cc/0"},
      {R"({"from": "jürgen@example.org"})", "bad_address", "/from"},
      {R"({"reply_to": ""})", "bad_address", "/reply_to"},
      {R"({"to": []})", "no_recipient", "/to"},
      {R"({"subject": "Hello\nBcc: b@example.org"})", "bad_header", "/subject"},
      {R"({"subject": "{{x}}", "values": {"x": "a\r\nb"}})", "bad_header", "/subject"},
      {R"({"text": "Dear {{name}}", "values": {}})", "missing_value", "{{name}}"},
      {R"({"text": "a text that is long enough for the heap", "html": "{{name}}", "values": {}})",
       "missing_value", "/html"},
      {R"({"text": "{{x}}", "values": {"x": null}})", "missing_value", "{{x}}"},
      {R"({"text": "{{x}}", "values": {"x": [1, 2]}})", "bad_value", "/values/x"},
      {R"({"text": "Dear {{name", "values": {}})", "bad_template", "/text"},
      {R"({"text": null})", "no_text", "/text"},
      {R"({"attachments": [{"name": "a", "text": "a", "base64": "YQ=="}]})", "bad_attachment",
       "/attachments/0"},
      {R"({"attachments": [{"text": "a"}]})", "bad_attachment", "/attachments/0/name"},
      {R"({"attachments": [{"name": "a", "base64": "a"}]})", "bad_attachment", "/0/base64"},
      {R"({"attachments": [{"name": "a\r\nb", "text": "a"}]})", "bad_header", "/0/name"},
      {R"({"attachments": [{"name": "a", "text": "a", "type": "pdf"}]})", "bad_attachment",
       "/0/type"},
      {R"({"attachments": [{"name": "a", "text": "a", "type": "a/b\r\nX: y"}]})", "bad_attachment",
       "/0/type"},
      {R"({"attachments": [{"file": "a.pdf"}]})", "no_such_file", "/0/file"},
      {R"({"server": "home"})", "unknown_server", "office"},
  }));
  MailStep step{mail_server().settings()};

  const auto ending = step.execute(letter_with(boost::json::parse(row.wrong).as_object()));

  INFO(ending.sentence());
  CHECK(ending.outcome == Outcome::refused);
  CHECK(ending.code == row.code);
  CHECK_THAT(ending.message, Contains(row.where));
}

TEST_CASE("files are attached from their folder alone") {
  const stepd::support::TemporaryFolder folder;
  std::filesystem::create_directory(folder.path() / "out");
  std::ofstream{folder.path() / "secret"} << "secret";
  std::filesystem::create_symlink("../secret", folder.path() / "out/link");
  MailStep step{value{{"servers", {{"office", mail_server().settings()}}},
                      {"attachments", (folder.path() / "out").string()}}};
  const std::string file = GENERATE("../secret", "link", "/etc/passwd", "missing", ".", "");

  const auto ending = step.execute(letter_with({{"attachments", {{{"file", file}}}}}));

  INFO(ending.sentence());
  CHECK(ending.code == "no_such_file");
}

TEST_CASE("a configuration that cannot be is refused and the member is named") {
  struct Row {
    std::string wrong;
    std::string named;
  };
  const Row row = GENERATE(values<Row>({
      {R"({"host": ""})", "servers.office: host"},
      {R"({"host": "a/b"})", "servers.office: host"},
      {R"({"user": "stepd"})", "password"},
      {R"({"user": "a", "password": "b", "security": "none"})", "in the clear"},
      {R"({"ca_file": "/nowhere"})", "/nowhere"},
      {R"({"from": "shop"})", "servers.office.from"},
  }));
  object settings{{"host", "mail.example.org"}};
  const auto wrong = boost::json::parse(row.wrong);
  for (const auto& [name, member] : wrong.as_object()) settings[name] = member;

  try {
    const MailStep step{settings};
    FAIL("it was taken");
  } catch (const stepd::Refused& refusal) {
    CHECK_THAT(refusal.message, Contains(row.named));
  }
}
