// A plugin whose arguments and outputs have the types of an ordinary C++ project.
#include <array>
#include <boost/json/value_to.hpp>
#include <chrono>
#include <expected>
#include <filesystem>
#include <map>
#include <nlohmann/json.hpp>
#include <stepd/nlohmann.hpp>
#include <stepd/workflow.hpp>
#include <system_error>
#include <tuple>
#include <variant>

namespace shop {

class Money {
 public:
  explicit Money(int cents) : cents_(cents) {}
  friend Money tag_invoke(boost::json::value_to_tag<Money>, const boost::json::value& json) {
    const int cents = json.at("cents").to_number<int>();
    if (cents < 0) throw std::invalid_argument("must not be negative");
    return Money(cents);
  }
  friend void tag_invoke(boost::json::value_from_tag, boost::json::value& json,
                         const Money& money) {
    json.emplace_object()["cents"] = money.cents_;
  }

 private:
  int cents_;
};

struct Iban {
  std::string text;
  auto operator<=>(const Iban&) const = default;
};

}  // namespace shop

template <>
inline constexpr std::string_view stepd::json_schema<shop::Money> =
    R"({"type": "object", "required": ["cents"]})";

template <>
struct stepd::Conversion<shop::Iban> {
  static std::string to_json(const shop::Iban& iban) { return iban.text; }
  static shop::Iban from_json(const std::string& text) {
    if (text.size() < 4) throw std::invalid_argument("is too short for an IBAN");
    return {text};
  }
};

namespace shop {

enum class Size : std::uint8_t { small, large };
BOOST_DESCRIBE_ENUM(Size, small, large)

struct Card {
  std::string number;
  /// The description decides the form, so this overload is not called.
  friend void tag_invoke(boost::json::value_from_tag, boost::json::value& json, const Card&) {
    json = "a card";
  }
};
BOOST_DESCRIBE_STRUCT(Card, (), (number))

struct Transfer {
  Iban iban;
  int fee = 0;
};
BOOST_DESCRIBE_STRUCT(Transfer, (), (iban, fee))

struct Cash {};
BOOST_DESCRIBE_STRUCT(Cash, (), ())

using Payment = std::variant<std::monostate, Card, Transfer, double, int, Cash>;

struct Order {
  std::chrono::system_clock::time_point at;
  std::optional<std::chrono::sys_seconds> due;
  Payment payment;
  std::array<int, 2> place{};
  std::pair<std::string, int> line;
  std::optional<std::tuple<bool, Money, Size>> gift;
  std::filesystem::path file;
  std::map<int, Money> prices;
  std::map<Size, int> stock;
  std::map<Iban, std::vector<Money>> refunds;
  Money total{0};
};
BOOST_DESCRIBE_STRUCT(Order, (),
                      (at, due, payment, place, line, gift, file, prices, stock, refunds, total))

struct Seen {
  Order order;
  std::int64_t nanoseconds = 0;
  std::size_t alternative = 0;
};
BOOST_DESCRIBE_STRUCT(Seen, (), (order, nanoseconds, alternative))

Seen echo(stepd::Context&, const Order& order) {
  return {order, order.at.time_since_epoch().count(), order.payment.index()};
}

/// Reads its arguments as a checkpoint that another build has saved.
Payment recall(stepd::Context& context, const stepd::JsonText& saved) {
  context.save_checkpoint(saved);
  try {
    return context.checkpoint<Payment>().value_or(Payment());
  } catch (const stepd::BadValue& error) {
    throw stepd::Refused{"unreadable", error.what()};
  }
}

auto configured(stepd::Context& context, const stepd::Nothing&) {
  return std::tuple(context.configuration<std::filesystem::path>("folder"),
                    context.configuration<std::chrono::sys_seconds>("since"),
                    context.configuration<std::variant<int, Size>>("size"),
                    context.remember("fee", [&] {
                      return context.configuration<Money>("fee").value_or(Money(0));
                    }));
}

std::variant<std::string, Size> ambiguous(stepd::Context&, const stepd::Nothing&) {
  return Size::small;
}

struct Settings {
  std::optional<std::string> folder;
  Size size = Size::small;
  int unset = 7;
};
BOOST_DESCRIBE_STRUCT(Settings, (), (folder, size, unset))

struct Point {
  int x = 0;
};
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Point, x)

struct Note {
  Point at;
  nlohmann::json extra;
};
BOOST_DESCRIBE_STRUCT(Note, (), (at, extra))

constexpr auto settings = [](stepd::Context& context) { return context.configuration<Settings>(); };

nlohmann::json wrap(stepd::Context&, nlohmann::json given) noexcept {
  return nlohmann::json::array({std::move(given)});
}

std::expected<Note, std::variant<stepd::Refused, std::error_code>> shift(stepd::Context& context,
                                                                         Note note) {
  if (note.at.x < 0) return std::unexpected(stepd::Refused{"negative", "x is negative"});
  if (context.attempt() == 1) return std::unexpected(std::make_error_code(std::errc::io_error));
  note.at.x += context.try_progress(0.5) ? 1 : 0;
  return note;
}

struct Lock : stepd::SagaStep<void> {
  static std::expected<void, std::string> execute(stepd::Context&, stepd::Nothing) { return {}; }
  static std::expected<void, stepd::Failed> compensate(stepd::Context&, stepd::Nothing,
                                                       std::optional<stepd::Nothing>) noexcept {
    return std::unexpected(stepd::Failed{"rusty", "the lock is stuck"});
  }
};

struct Tally {
  int sum = 100;

  // NOLINTNEXTLINE(performance-unnecessary-value-param): the test is about this signature.
  std::expected<int, stepd::Refused> add(stepd::Flow&, Note note) {
    if (note.at.x < 0) return std::unexpected(stepd::Refused{"negative", "x is negative"});
    return sum += note.at.x;
  }
};
BOOST_DESCRIBE_STRUCT(Tally, (), (sum))

constexpr stepd::EventKey<int> plus{"plus"};
constexpr stepd::EventKey<bool> mistake{"mistake"};

/// Continues as new after each event. After a `mistake`, it does so with the wrong struct.
void tally(stepd::Flow& flow, Tally state) {
  if (state.sum == Tally().sum) {
    state.sum += flow.event(plus).data;
  } else {
    const auto event = flow.any_event({plus, mistake});
    if (event.data_if(mistake)) flow.continue_as_new(Settings{});
    flow.reply(event, state.sum += event.data_if(plus).value_or(0));
  }
  flow.continue_as_new<tally>({.sum = state.sum});
}

// NOLINTBEGIN(performance-unnecessary-value-param): the test is about this signature.
constexpr auto tour = [](stepd::Flow& flow,
                         Note note) -> std::expected<nlohmann::json, stepd::Refused> {
  if (note.extra.is_null()) {
    flow.run<Lock>();
    return std::unexpected(stepd::Refused{"no_extra", "the note has no extra"});
  }
  flow.send<tally>("ada", plus, note.at.x);
  return nlohmann::json{{"shifted", flow.run<shift>(note).at},
                        {"wrapped", flow.run<wrap>(note.extra)},
                        {"folder", flow.run<settings>().folder.value_or("")},
                        {"named", flow.run<std::string>("types.name")},
                        {"added", flow.call<&Tally::add>("ada", note)}};
};
// NOLINTEND(performance-unnecessary-value-param)

}  // namespace shop

STEPD_PLUGIN("test.ordinary_types", "1.0.0", plugin) {
  plugin.step<shop::echo>("types.echo").default_value(&shop::Order::total, shop::Money(7));
  plugin.step<shop::recall>("types.recall");
  plugin.step<shop::configured>("types.configured");
  plugin.step<shop::ambiguous>("types.ambiguous");
  plugin.step("types.settings", shop::settings);
  plugin.step("types.name", [name = std::string("captured")](stepd::Context&) { return name; });
  plugin.step<shop::wrap>("types.wrap");
  plugin.step<shop::shift>("types.shift").retry({.initial = std::chrono::milliseconds(1)});
  plugin.saga<shop::Lock>("types.lock");
  plugin.workflow("types.tour", shop::tour);
  plugin.instance<shop::tally>("types.tally");
  plugin.instance<shop::Tally>("types.tallies").request<&shop::Tally::add>("add");
}
