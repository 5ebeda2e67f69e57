#include "host/config/form.hpp"

#include <algorithm>

namespace stepd::daemon {
namespace {

void note_fault(TomlReader& at, std::string_view key, const TextFault& fault,
                const std::string& text) {
  if (!fault) return;
  if (std::string message = fault(text); !message.empty()) at.note(key, std::move(message));
}

}  // namespace

Form<bool> true_or_false() { return {&TomlReader::truth}; }

Form<std::int64_t> between(std::int64_t least, std::int64_t most) {
  return {[=](TomlReader& at, std::string_view key) { return at.number(key, {least, most}); }};
}

Form<std::uint32_t> count_or_unlimited() {
  return {&TomlReader::count_or_unlimited, [](std::uint32_t count) {
            return count == 0 ? boost::json::value("unlimited") : boost::json::value(count);
          }};
}

Form<double> fraction(double least, double most) {
  return {[=](TomlReader& at, std::string_view key) { return at.fraction(key, least, most); }};
}

Form<engine::Duration> at_least(engine::Duration least) {
  return {[=](TomlReader& at, std::string_view key) { return at.span(key, least); }};
}

Form<std::filesystem::path> file_path() { return {&TomlReader::path}; }

Form<std::filesystem::path> literal_path() {
  return {[](TomlReader& at, std::string_view key) {
    return at.text(key).transform([&at](const std::string& text) { return at.base() / text; });
  }};
}

Form<std::string> a_text(const TextFault& fault) {
  return {[fault](TomlReader& at, std::string_view key) {
    auto text = at.text(key);
    if (text) note_fault(at, key, fault, *text);
    return text;
  }};
}

Form<std::string> one_of(const std::vector<std::string>& words) {
  std::string rule = "must be " + words.front();
  for (std::size_t index = 1; index < words.size(); ++index) {
    rule.append(index + 1 == words.size() ? " or " : ", ").append(words[index]);
  }
  return a_text([words, rule](const std::string& text) {
    return std::ranges::contains(words, text) ? std::string() : rule;
  });
}

Form<std::vector<std::string>> list_of_texts(const TextFault& fault_of_each) {
  return {[fault_of_each](TomlReader& at, std::string_view key) {
    auto texts = at.texts(key);
    if (!texts) return texts;
    for (const std::string& text : *texts) note_fault(at, key, fault_of_each, text);
    return texts;
  }};
}

}  // namespace stepd::daemon
