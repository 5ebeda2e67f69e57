#pragma once

#include <array>
#include <charconv>
#include <chrono>
#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>

#include "host/core/runtime/metrics/settled_jobs.hpp"
#include "host/core/runtime/step_counters.hpp"

namespace stepd::http {

/// Writes metrics in the text format of Prometheus, each with the prefix `stepd_`.
class MetricsPage {
 public:
  struct Label {
    std::string_view name;
    std::string_view value;
  };
  using Labels = std::initializer_list<Label>;

  /// What the samples after it are of.
  void family(std::string_view name, std::string_view type, std::string_view help) {
    name_ = name;
    text_ += "# HELP stepd_" + name_ + " " + std::string(help) + "\n";
    text_ += "# TYPE stepd_" + name_ + " " + std::string(type) + "\n";
  }
  template <class Number>
  void sample(Number value, Labels labels = {}, std::string_view suffix = {}) {
    text_ += "stepd_" + name_;
    text_ += suffix;
    char opens = '{';
    for (const auto& [name, label] : labels) {
      text_ += opens;
      text_ += std::string(name) + "=\"" + escaped(label) + "\"";
      opens = ',';
    }
    if (labels.size() != 0) text_ += '}';
    std::array<char, 40> digits{};
    const auto end = std::to_chars(digits.data(), digits.data() + digits.size(), value).ptr;
    text_ += ' ';
    text_.append(digits.data(), end);
    text_ += '\n';
  }
  template <class Number>
  void gauge(std::string_view name, std::string_view help, Number value) {
    family(name, "gauge", help);
    sample(value);
  }

  /// Of the family that has begun.
  void histogram(const runtime::SpanHistogram& spans, Label label) {
    const auto classes = spans.classes();
    std::uint64_t count = 0;
    auto next = classes.begin();
    for (const std::uint64_t bound : bounds_us) {
      for (; next != classes.end() && next->below_us <= bound; ++next) count += next->count;
      const std::string seconds = in_seconds(std::chrono::microseconds(bound));
      sample(count, {label, {"le", seconds}}, "_bucket");
    }
    for (; next != classes.end(); ++next) count += next->count;
    sample(count, {label, {"le", "+Inf"}}, "_bucket");
    sample(std::chrono::duration<double>(spans.sum()).count(), {label}, "_sum");
    sample(count, {label}, "_count");
  }

  void histogram(const runtime::SettledJobs::Count& jobs, Label label) {
    std::uint64_t count = 0;
    for (std::size_t at = 0; at < runtime::SettledJobs::bounds.size(); ++at) {
      count += jobs.by_duration.at(at);
      const std::string seconds = in_seconds(runtime::SettledJobs::bounds.at(at));
      sample(count, {label, {"le", seconds}}, "_bucket");
    }
    count += jobs.by_duration.back();
    sample(count, {label, {"le", "+Inf"}}, "_bucket");
    sample(jobs.seconds, {label}, "_sum");
    sample(count, {label}, "_count");
  }

  [[nodiscard]] std::string text() && { return std::move(text_); }

 private:
  /// What is longer counts for the last one, which has no end. Each ends a class of SpanHistogram.
  static constexpr std::array<std::uint64_t, 10> bounds_us{
      1U << 7U,  1U << 10U, 1U << 13U, 1U << 16U, 1U << 19U,
      1U << 22U, 1U << 25U, 1U << 28U, 1U << 31U, std::uint64_t{1} << 34U};

  static std::string in_seconds(std::chrono::microseconds span) {
    std::array<char, 40> digits{};
    const double seconds = std::chrono::duration<double>(span).count();
    return {digits.data(),
            std::to_chars(digits.data(), digits.data() + digits.size(), seconds).ptr};
  }
  static std::string escaped(std::string_view text) {
    std::string out;
    for (const char each : text) {
      if (each == '\\' || each == '"') out += '\\';
      out += each == '\n' ? ' ' : each;
    }
    return out;
  }

  std::string name_;
  std::string text_;
};

}  // namespace stepd::http
