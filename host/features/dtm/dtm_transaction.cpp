#include "host/features/dtm/dtm_transaction.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <utility>

#include "base/encoding/base64.hpp"
#include "base/http/problem.hpp"
#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"

namespace stepd::http {
namespace {

constexpr std::size_t depth_max = 50;
constexpr std::size_t gid_characters_max = 128;
constexpr std::size_t steps_max = 1000;
constexpr std::size_t fields_max = 1000;
constexpr std::int64_t seconds_max = 50LL * 365 * 24 * 3600;

[[noreturn]] void refuse_body(std::string_view subject, std::string_view fact) {
  refuse(400, "bad_transaction", std::string(subject) + " " + std::string(fact));
}

/// A value within valid JSON text. It is read in place, so that memory stays proportional to what
/// is kept. An absent value and `null` read as empty, zero or false, as in Go.
class SentValue {
 public:
  SentValue(std::string_view text, std::string_view name)
      : text_(text == "null" ? std::string_view() : text), name_(name) {}

  [[nodiscard]] static SentValue whole(std::string_view text, std::string_view name) {
    if (const auto fault = text::find_syntax_fault(text, depth_max)) {
      refuse_body(name, "is not JSON: " + fault->message);
    }
    return {text::JsonCursor(text).take(), name};
  }

  [[nodiscard]] std::string string() const {
    if (text_.empty()) return {};
    if (!text_.starts_with('"')) refuse_body(name_, "must be a string");
    return text::unquoted(text_);
  }
  [[nodiscard]] std::int64_t number() const {
    std::int64_t value = 0;
    if (text_.empty()) return value;
    const auto [end, error] = std::from_chars(text_.begin(), text_.end(), value);
    if (error != std::errc() || end != text_.end()) refuse_body(name_, "must be an integer");
    return value;
  }
  [[nodiscard]] bool truth() const {
    if (!text_.empty() && text_ != "true" && text_ != "false") {
      refuse_body(name_, "must be true or false");
    }
    return text_ == "true";
  }
  template <class Visit>
  void each_item(Visit visit) const {
    walk('[', "must be an array", steps_max,
         [&](text::JsonCursor& cursor) { visit(cursor.take()); });
  }
  template <class Visit>
  void each_field(Visit visit) const {
    walk('{', "must be an object", fields_max, [&](text::JsonCursor& cursor) {
      const std::string name = text::unquoted(cursor.key());
      visit(name, SentValue(cursor.take(), std::string_view(name).substr(0, gid_characters_max)));
    });
  }
  [[nodiscard]] std::map<std::string, std::string> strings() const {
    std::map<std::string, std::string> all;
    each_field(
        [&](const std::string& name, const SentValue& value) { all[name] = value.string(); });
    return all;
  }

 private:
  template <class Visit>
  void walk(char opening, std::string_view otherwise, std::size_t most, Visit visit) const {
    if (text_.empty()) return;
    if (!text_.starts_with(opening)) refuse_body(name_, otherwise);
    text::JsonCursor cursor(text_);
    cursor.open();
    for (std::size_t count = 0; cursor.more(); ++count) {
      if (count == most) refuse_body(name_, "has more than " + std::to_string(most) + " entries");
      visit(cursor);
    }
  }

  std::string_view text_;
  std::string_view name_;
};

std::vector<DtmTransaction::Step> steps_in(const SentValue& list) {
  std::vector<DtmTransaction::Step> steps;
  list.each_item([&](std::string_view item) {
    DtmTransaction::Step& step = steps.emplace_back();
    SentValue(item, "each of steps").each_field([&](const auto& name, const SentValue& value) {
      if (name == "action") step.action = value.string();
      if (name == "compensate") step.compensate = value.string();
      if (name == "data") step.data = value.string();
    });
  });
  return steps;
}

void take_option(DtmOptions& options, std::string_view name, const SentValue& value) {
  if (name == "branch_headers") options.branch_headers = value.strings();
  if (name == "timeout_to_fail") options.timeout_to_fail = value.number();
  if (name == "request_timeout") options.request_timeout = value.number();
  if (name == "retry_interval") options.retry_interval = value.number();
  if (name == "retry_limit") options.retry_limit = value.number();
  if (name == "concurrent") options.concurrent = value.truth();
  if (name == "wait_result") options.wait_result = value.truth();
}

void check_range(std::string_view name, std::int64_t value) {
  if (value < 0 || value > seconds_max) {
    refuse_body(name, "must be an integer from 0 to " + std::to_string(seconds_max));
  }
}

/// The message never has the value, which may be a token.
void check_header(const std::string& name, const std::string& value) {
  const auto is_of_token = [](unsigned char each) {
    return std::isalnum(each) != 0 ||
           std::string_view("!#$%&'*+-.^_`|~").find(static_cast<char>(each)) != std::string::npos;
  };
  const auto is_control = [](unsigned char each) { return each < ' ' && each != '\t'; };
  if (name.empty() || !std::ranges::all_of(name, is_of_token)) {
    refuse_body("branch_headers", "has a name that is no HTTP field name");
  }
  if (std::ranges::any_of(value, is_control)) {
    refuse_body("branch_headers", "has a value with a line break or another control character");
  }
}

std::map<std::size_t, std::vector<std::size_t>> orders_in(const SentValue& sent,
                                                          std::size_t steps) {
  std::map<std::size_t, std::vector<std::size_t>> orders;
  const auto step_in = [steps](std::string_view text) {
    const std::int64_t index = SentValue(text, "a step in orders").number();
    if (index < 0 || std::cmp_greater_equal(index, steps)) {
      refuse_body("orders", "names a step that does not exist");
    }
    return static_cast<std::size_t>(index);
  };
  sent.each_field([&](const std::string& name, const SentValue& list) {
    std::vector<std::size_t>& before = orders[step_in(name)];
    list.each_item([&](std::string_view item) { before.push_back(step_in(item)); });
    std::ranges::sort(before);
    before.erase(std::ranges::unique(before).begin(), before.end());
  });
  return orders;
}

}  // namespace

DtmTransaction dtm_transaction_in(std::string_view body) {
  DtmTransaction sent;
  SentValue::whole(body, "the body").each_field([&](const auto& name, const SentValue& value) {
    if (name == "gid") sent.gid = value.string();
    if (name == "trans_type") sent.trans_type = value.string();
    if (name == "protocol") sent.protocol = value.string();
    if (name == "steps") sent.steps = steps_in(value);
    if (name == "query_prepared") sent.query_prepared = value.string();
    if (name == "custom_data") sent.custom_data = value.string();
    if (name == "rollback_reason") sent.rollback_reason = value.string();
    if (name == "req_extra") sent.req_extra = value.strings();
    take_option(sent.options, name, value);
    if (name != "payloads") return;
    sent.payloads.clear();
    value.each_item([&](std::string_view item) {
      sent.payloads.push_back(SentValue(item, "each of payloads").string());
    });
  });
  return sent;
}

DtmBranch dtm_branch_in(std::string_view body) {
  std::map<std::string, std::string> data = SentValue::whole(body, "the body").strings();
  return {.gid = std::move(data["gid"]),
          .trans_type = std::move(data["trans_type"]),
          .branch_id = std::move(data["branch_id"]),
          .payload = std::move(data["data"]),
          .data = std::move(data)};
}

std::vector<DtmTransaction::Step> dtm_steps_in(std::string_view text) {
  if (text.empty()) return {};
  return steps_in(SentValue::whole(text, "steps"));
}

DtmCustom dtm_custom_of(const DtmTransaction& transaction) {
  DtmCustom custom;
  const std::string& type = transaction.trans_type;
  if (transaction.custom_data.empty() || type == "tcc" || type == "xa") return custom;
  const SentValue sent = SentValue::whole(transaction.custom_data, "custom_data");
  sent.each_field([&](std::string name, const SentValue& value) {
    // Go ignores the case of field names, and some clients send `Delay`.
    for (char& each : name)
      each = static_cast<char>(std::tolower(static_cast<unsigned char>(each)));
    if (type == "saga" && name == "concurrent") custom.concurrent = value.truth();
    if (type == "saga" && name == "orders") {
      custom.orders = orders_in(value, transaction.steps.size());
    }
    if (type == "msg" && name == "delay") custom.delay = value.number();
    if (type == "workflow" && name == "name") custom.name = value.string();
    if (type == "workflow" && name == "data") custom.data = value.string();
  });
  check_range("delay", custom.delay);
  if (!text::from_base64(custom.data, text::Base64Padding::required)) {
    refuse_body("data in custom_data", "must be base64");
  }
  return custom;
}

void check_dtm_gid(std::string_view gid) {
  const auto characters =
      std::ranges::count_if(gid, [](unsigned char each) { return (each & 0xc0U) != 0x80U; });
  if (characters == 0 || std::cmp_greater(characters, gid_characters_max)) {
    refuse_body("gid", "must have 1 to " + std::to_string(gid_characters_max) + " characters");
  }
}

void check_dtm_transaction(const DtmTransaction& transaction) {
  check_dtm_gid(transaction.gid);
  constexpr std::array<std::string_view, 5> known{"saga", "msg", "tcc", "xa", "workflow"};
  if (std::ranges::find(known, transaction.trans_type) == known.end()) {
    refuse_body("trans_type", "must be saga, msg, tcc, xa or workflow");
  }
  const DtmOptions& options = transaction.options;
  check_range("timeout_to_fail", options.timeout_to_fail);
  check_range("request_timeout", options.request_timeout);
  check_range("retry_interval", options.retry_interval);
  check_range("retry_limit", options.retry_limit);
  for (const auto& [name, value] : options.branch_headers) check_header(name, value);
}

std::vector<std::string_view> dtm_payloads_of(const DtmTransaction& transaction) {
  std::vector<std::string_view> payloads(transaction.payloads.begin(), transaction.payloads.end());
  for (const DtmTransaction::Step& step : transaction.steps) {
    if (!step.data.empty()) payloads.emplace_back(step.data);
  }
  if (payloads.size() < transaction.steps.size()) {
    refuse_body("payloads", "must have an entry for each of the steps; it may be empty");
  }
  return payloads;
}

}  // namespace stepd::http
