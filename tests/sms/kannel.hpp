#pragma once

#include <boost/json/object.hpp>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "tests/mail/port.hpp"
#include "tests/support/server_program.hpp"
#include "tests/support/temporary_folder.hpp"

/// Kannel, the SMS gateway, with its own fake of a telephone network behind it. It lets in `stepd`
/// by the password "secret".
class Kannel {
 public:
  Kannel() {
    const auto place = folder_.string();
    std::ofstream{folder_ / "conf"}
        << "group = core\nadmin-port = " << admin_port_
        << "\nadmin-password = secret\nadmin-interface = 127.0.0.1"
        << "\nsmsbox-port = " << box_port_ << "\nsmsbox-interface = 127.0.0.1"
        << "\nstore-type = spool\nstore-location = " << place
        << "\n\ngroup = smsc\nsmsc = fake\nsmsc-id = fake\nport = " << network_port_
        << "\nconnect-allow-ip = 127.0.0.1\n\ngroup = smsbox"
        << "\nbearerbox-host = 127.0.0.1\nsendsms-port = " << port_
        << "\nsendsms-interface = 127.0.0.1"
        << "\n\ngroup = sendsms-user\nusername = stepd"
        << "\npassword = secret\nmax-messages = 10\n";
    start();
  }

  void start() {
    bearer_ = program({"/usr/sbin/bearerbox", "-v", "1", (folder_ / "conf").string()});
    wait_for(box_port_);
    wait_for(network_port_);
    network_ = program({"/usr/lib/kannel/test/fakesmsc", "-H", "127.0.0.1", "-r",
                        std::to_string(network_port_), "-m", "0", "1 2 text none"});
    // smsbox opens its port before it has a link to bearerbox, and cannot serve a request until
    // then.
    const int links = links_logged();
    box_ = program({"/usr/sbin/smsbox", "-v", "1", (folder_ / "conf").string()});
    stepd::support::detail::wait_for_server(folder_ / "log",
                                            [&] { return links_logged() > links; });
    wait_for(port_);
  }
  /// At once, as after a crash.
  void stop() {
    box_.reset();
    bearer_.reset();
    network_.reset();
  }

  /// Of a gateway in the plugin's configuration.
  [[nodiscard]] boost::json::object settings() const {
    return {{"url", "http://127.0.0.1:" + std::to_string(port_) + "/cgi-bin/sendsms"},
            {"from", "Shop"},
            {"query",
             {{"username", "stepd"},
              {"password", "secret"},
              {"from", "{{from}}"},
              {"to", "{{to}}"},
              {"text", "{{text}}"},
              {"charset", "UTF-8"}}}};
  }

  /// Until what the network was handed is enough: texts as "Shop +491701234567 text hello".
  void wait_for_messages(
      const std::function<bool(const std::vector<std::string>&)>& are_enough) const {
    stepd::support::detail::wait_for_server(folder_ / "log",
                                            [&] { return are_enough(messages()); });
  }
  void forget_messages() const { std::filesystem::resize_file(folder_ / "log", 0); }

 private:
  [[nodiscard]] std::vector<std::string> messages() const {
    std::vector<std::string> messages;
    std::ifstream log{folder_ / "log"};
    for (std::string line; std::getline(log, line);) {
      const auto got = line.find("Got message ");
      const auto begin = got == std::string::npos ? got : line.find(": <", got);
      if (begin == std::string::npos) continue;
      messages.push_back(line.substr(begin + 3, line.rfind('>') - begin - 3));
    }
    return messages;
  }

  [[nodiscard]] int links_logged() const {
    int links = 0;
    std::ifstream log{folder_ / "log"};
    for (std::string line; std::getline(log, line);) {
      if (line.find("Connected to bearerbox") != std::string::npos) ++links;
    }
    return links;
  }

  using Program = std::unique_ptr<stepd::support::BackgroundProgram>;

  [[nodiscard]] Program program(const std::vector<std::string>& command) const {
    (void)stepd::support::detail::found({command.front()}, "kannel and kannel-extras");
    return std::make_unique<stepd::support::BackgroundProgram>(
        stepd::support::BackgroundProgram::Plan{.command = command, .log = folder_ / "log"});
  }
  void wait_for(std::uint16_t port) const {
    stepd::support::detail::wait_for_server(folder_ / "log", [&] { return is_answered_at(port); });
  }

  stepd::support::TemporaryFolder temporary_;
  std::filesystem::path folder_ = stepd::support::detail::folder_for_server(temporary_);
  std::uint16_t admin_port_ = free_port();
  std::uint16_t box_port_ = free_port();
  std::uint16_t network_port_ = free_port();
  std::uint16_t port_ = free_port();
  Program bearer_;
  Program network_;
  Program box_;
};

/// One for all cases, started by the first.
[[nodiscard]] inline Kannel& kannel() {
  static Kannel kannel;
  return kannel;
}
