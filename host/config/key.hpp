#pragma once

#include <algorithm>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "host/config/form.hpp"
#include "host/config/setting.hpp"
#include "host/config/toml_reader.hpp"
#include "model/assertion.hpp"

/// A key of the configuration is declared once, in the list of its feature:
///
///     {"worker_outage", &Config::worker_outage, at_least(0s)},
///     key_table("traces", &Config::traces, {{"ratio", &TracesConfig::ratio, fraction(0, 1)}}),
///
/// From that line it is read from the file and from its environment variable, printed, compared on
/// a reload and between hosts, and looked for in the reference. A list is read and printed in its
/// own order.
namespace stepd::daemon {

struct KeyName {
  std::string path;  // "retry.plain.max". A name that the user chooses is "*".
  bool is_reloadable = false;
};

/// One key, or a table with its keys. `Owner` is the struct that holds the value.
template <typename Owner>
struct Key {
  using Read = std::function<void(TomlReader& at, std::string_view key, Owner& owner)>;
  using Show = std::function<void(const Owner& owner, Setting& setting)>;
  using Copy = std::function<void(Owner& to, const Owner& from)>;
  using Applies = std::function<bool(const TomlReader& at, const Owner& owner)>;

  Key() = default;

  /// The key sets `member`, which keeps its default if the key is absent or wrong. An optional
  /// member is printed only if it has a value.
  template <typename Member, typename Value>
  Key(const std::string& name, Member Owner::*member, const Form<Value>& form)
      : names{{name}}, copy(copy_of(member)) {
    read = [name, member, form](TomlReader& at, Owner& owner) {
      std::optional<Value> value = form.read(at, name);
      if (!value) return;
      if constexpr (std::is_same_v<Member, std::optional<Value>>) {
        owner.*member = std::move(value);
      } else {
        owner.*member = static_cast<Member>(*std::move(value));
      }
    };
    show = [name, member, form](const Owner& owner) {
      return Settings{{.name = name, .value = shown_in(form, owner.*member)}};
    };
  }

  /// This is for a key that is not one member. Without `show_key` it is not printed.
  Key(const std::string& name, const Read& read_key, const Show& show_key = {}) : names{{name}} {
    read = [name, read_key](TomlReader& at, Owner& owner) { read_key(at, name, owner); };
    show = [name, show_key](const Owner& owner) {
      Settings settings{{.name = name}};
      if (show_key) show_key(owner, settings.front());
      return settings;
    };
  }

  /// A reload applies the key, or the whole table. Any other key needs a restart.
  [[nodiscard]] Key reloadable() && {
    engine::assert_that(copy != nullptr, {}, "a key that is reloaded has a member");
    reload = copy;
    for (KeyName& name : names) name.is_reloadable = true;
    return std::move(*this);
  }

  /// The hosts of one store must agree on the key, or on the whole table. A key that is not one
  /// member states how its value is copied.
  [[nodiscard]] Key shared(const Copy& copy_value = {}) && {
    share = copy_value ? copy_value : copy;
    engine::assert_that(share != nullptr, {}, "a key that is shared can be copied");
    return std::move(*this);
  }

  /// The key is unknown unless it `applies` to what has been read before it.
  [[nodiscard]] Key read_if(const Applies& applies) && {
    read = [applies, usual = read](TomlReader& at, Owner& owner) {
      if (applies(at, owner)) usual(at, owner);
    };
    return std::move(*this);
  }

  /// `adjust` changes what is printed and compared.
  [[nodiscard]] Key shown(const Show& adjust) && {
    show = [adjust, usual = show](const Owner& owner) {
      Settings settings = usual(owner);
      for (Setting& setting : settings) adjust(owner, setting);
      return settings;
    };
    return std::move(*this);
  }

  /// The key or table is printed and compared only while it has an effect.
  [[nodiscard]] Key shown_if(bool (*has_effect)(const Owner&)) && {
    return std::move(*this).shown([has_effect](const Owner& owner, Setting& setting) {
      if (!has_effect(owner)) setting = {};
    });
  }

  template <typename Member>
  [[nodiscard]] static Copy copy_of(Member Owner::*member) {
    return [member](Owner& to, const Owner& from) { to.*member = from.*member; };
  }

  std::vector<KeyName> names{};
  std::function<void(TomlReader& at, Owner& owner)> read{};
  std::function<Settings(const Owner& owner)> show{};  // It may be empty, like the rest.
  Copy copy{};                                         // It copies the whole value.
  Copy reload{};                                       // It copies what needs no restart.
  Copy share{};                                        // It copies what hosts must agree on.
};

template <typename Owner>
using Keys = std::vector<Key<Owner>>;

template <typename Owner>
void read_keys(const Keys<Owner>& keys, TomlReader& at, Owner& owner) {
  for (const Key<Owner>& key : keys) key.read(at, owner);
}

template <typename Owner>
[[nodiscard]] Settings settings_of(const Keys<Owner>& keys, const Owner& owner) {
  Settings settings;
  for (const Key<Owner>& key : keys) {
    if (key.show) settings.append_range(key.show(owner));
  }
  return settings;
}

/// Copies the values of the keys that need no restart.
template <typename Owner>
void reload_keys(const Keys<Owner>& keys, Owner& running, const Owner& wanted) {
  for (const Key<Owner>& key : keys) {
    if (key.reload) key.reload(running, wanted);
  }
}

template <typename Owner>
[[nodiscard]] bool has_shared_key(const Keys<Owner>& keys) {
  return std::ranges::any_of(keys, [](const Key<Owner>& key) { return key.share != nullptr; });
}

/// Copies the values on which the hosts of one store must agree.
template <typename Owner>
void share_keys(const Keys<Owner>& keys, Owner& shared, const Owner& own) {
  for (const Key<Owner>& key : keys) {
    if (key.share) key.share(shared, own);
  }
}

template <typename Owner>
[[nodiscard]] std::vector<KeyName> names_of(const Keys<Owner>& keys,
                                            const std::string& prefix = {}) {
  std::vector<KeyName> names;
  for (const Key<Owner>& key : keys) names.append_range(key.names);
  for (KeyName& name : names) name.path.insert(0, prefix);
  return names;
}

/// `check` notes what is wrong with the keys before it, taken together.
template <typename Owner>
[[nodiscard]] Key<Owner> table_check(void (*check)(TomlReader& at, const Owner& owner)) {
  Key<Owner> key;
  key.read = check;
  return key;
}

/// The keys of a nested struct, which stand in the table of its owner.
template <typename Owner, typename Part>
[[nodiscard]] Key<Owner> keys_within(Part Owner::*part, const Keys<Part>& keys) {
  Key<Owner> key;
  key.names = names_of(keys);
  key.read = [part, keys](TomlReader& at, Owner& owner) { read_keys(keys, at, owner.*part); };
  key.show = [part, keys](const Owner& owner) { return settings_of(keys, owner.*part); };
  key.copy = Key<Owner>::copy_of(part);
  key.reload = [part, keys](Owner& to, const Owner& from) {
    reload_keys(keys, to.*part, from.*part);
  };
  if (!has_shared_key(keys)) return key;
  key.share = [part, keys](Owner& to, const Owner& from) {
    share_keys(keys, to.*part, from.*part);
  };
  return key;
}

/// The table `[name]`, whose keys set members of the owner itself.
template <typename Owner>
[[nodiscard]] Key<Owner> key_table(const std::string& name, const Keys<Owner>& keys) {
  Key<Owner> key;
  key.names = names_of(keys, name + ".");
  key.read = [name, keys](TomlReader& at, Owner& owner) {
    at.table(name, [&](TomlReader& table) { read_keys(keys, table, owner); });
  };
  key.show = [name, keys](const Owner& owner) {
    return Settings{{.name = name, .is_table = true, .keys = settings_of(keys, owner)}};
  };
  if (keys.size() == 1) key.copy = keys.front().copy;
  key.reload = [keys](Owner& to, const Owner& from) { reload_keys(keys, to, from); };
  if (!has_shared_key(keys)) return key;
  key.share = [keys](Owner& to, const Owner& from) { share_keys(keys, to, from); };
  return key;
}

/// The table `[name]`, which has a struct of its own.
template <typename Owner, typename Part>
[[nodiscard]] Key<Owner> key_table(const std::string& name, Part Owner::*part,
                                   const Keys<Part>& keys) {
  return key_table<Owner>(name, {keys_within(part, keys)});
}

/// Returns the defaults of the table that the user has called `name`, and may note a wrong name.
template <typename Part>
using TableDefaults = Part (*)(TomlReader& at, const std::string& name);

/// The tables that the user names, as in `[secret.NAME]`. `parts` is a map by that name, or a list
/// of structs whose `defaults` set their `name`. A reload applies all of their keys or none.
/// If one of their keys is shared, so are their names.
template <typename Owner, typename Parts, typename Part>
[[nodiscard]] Key<Owner> named_tables(Parts Owner::*parts, const Keys<Part>& keys,
                                      std::type_identity_t<TableDefaults<Part>> defaults = {}) {
  static constexpr bool is_list = std::is_same_v<Parts, std::vector<Part>>;
  Key<Owner> key;
  key.names = names_of(keys, "*.");
  key.read = [parts, keys, defaults](TomlReader& at, Owner& owner) {
    at.each_table([&](const std::string& name) {
      Part part = defaults != nullptr ? defaults(at, name) : Part{};
      at.table(name, [&](TomlReader& table) { read_keys(keys, table, part); });
      if constexpr (is_list) {
        (owner.*parts).push_back(std::move(part));
      } else {
        (owner.*parts).emplace(name, std::move(part));
      }
    });
  };
  key.show = [parts, keys](const Owner& owner) {
    Settings tables;
    for (const auto& each : owner.*parts) {
      if constexpr (is_list) {
        tables.push_back(named_table(each.name, settings_of(keys, each)));
      } else {
        tables.push_back(named_table(each.first, settings_of(keys, each.second)));
      }
    }
    return tables;
  };
  key.copy = Key<Owner>::copy_of(parts);
  if (!has_shared_key(keys)) return key;
  key.share = [parts, keys](Owner& to, const Owner& from) {
    for (const auto& each : from.*parts) {
      if constexpr (is_list) {
        (to.*parts).emplace_back().name = each.name;
        share_keys(keys, (to.*parts).back(), each);
      } else {
        share_keys(keys, (to.*parts)[each.first], each.second);
      }
    }
  };
  return key;
}

}  // namespace stepd::daemon
