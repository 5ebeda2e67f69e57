#include "host/executors/plugin_loader/plugin_trust.hpp"

#include <algorithm>

#include "host/executors/plugin_loader/judged_file.hpp"
#include "host/executors/plugin_loader/plugin_lock.hpp"

namespace stepd::plugin {
namespace {

constexpr std::string_view signature_ending = ".sig";

std::filesystem::path signature_of(const std::filesystem::path& file) {
  return file.string() + std::string(signature_ending);
}

struct SignedBytes {
  std::filesystem::path path;
  std::filesystem::path signature;
  std::string_view bytes;
};

struct NotSigned {
  std::string sentence;
};

NotSigned not_signed(const std::filesystem::path& file, std::string_view fact,
                     std::string_view cure) {
  return {file.string() + " " + std::string(fact) + "; " + std::string(cure)};
}

/// The key that has signed it. Whoever may write the signature can only break it, so nobody asks
/// who may.
std::variant<PublicKey, NotSigned> signer(const std::vector<PublicKey>& keys,
                                          const SignedBytes& file) {
  const auto& signature_file = file.signature;
  const std::string sign_it = "stepctl plugin sign " + file.path.string() + " --key PRIVATE";
  const auto read = read_judged(signature_file, Writers::anybody, signature_bytes);
  if (const auto* fault = std::get_if<FileFault>(&read)) {
    if (fault->kind == FileFault::Kind::missing) {
      return not_signed(file.path, "is not signed: there is no " + signature_file.string(),
                        "sign it with one of the keys: " + sign_it);
    }
    return not_signed(file.path, "is not signed: " + signature_file.string() + " " + fault->fact,
                      "sign it again: " + sign_it);
  }
  const auto& signature = std::get<std::string>(read);
  if (signature.size() != signature_bytes) {
    return not_signed(file.path,
                      "is not signed: " + signature_file.string() + " has " +
                          std::to_string(signature.size()) + " bytes and a signature " +
                          std::to_string(signature_bytes),
                      "sign it again: " + sign_it);
  }
  const auto found = std::find_if(keys.begin(), keys.end(), [&](const PublicKey& key) {
    return is_signed(file.bytes, signature, key);
  });
  if (found != keys.end()) return *found;
  return not_signed(file.path,
                    "is signed by none of the keys, or was changed since: " +
                        signature_file.string() + " does not fit it",
                    "sign it again with one of the keys, or name its signer's key under "
                    "[signatures]: " +
                        sign_it);
}

/// One key must sign all files, so that removing a key shuts out every kept build with its code.
std::variant<PublicKey, NotSigned> signer_of_build(const std::vector<PublicKey>& keys,
                                                   const PluginFile& file) {
  auto signed_by = signer(keys, {file.path, signature_of(file.path), file.bytes});
  const auto* key = std::get_if<PublicKey>(&signed_by);
  if (key == nullptr) return signed_by;
  for (const linkage::Library& library : file.libraries.brought) {
    const auto signature = linkage::signature_of_library(library.source);
    if (std::holds_alternative<PublicKey>(
            signer({*key}, {library.source, signature, library.bytes}))) {
      continue;
    }
    return not_signed(file.path,
                      "needs a library: " + library.source.string() +
                          " is not signed with the plugin's key, or was changed since",
                      "sign the plugin and its libraries: stepctl plugin sign " +
                          file.path.string() + " --key PRIVATE");
  }
  return signed_by;
}

std::optional<std::string> build_locked_out(const std::filesystem::path& lock,
                                            const PluginNote& note, const Module& module) {
  if (lock.empty()) return std::nullopt;
  if (auto fact = locked_out(lock, {.id = note.id, .sha256 = module.sha256})) return fact;
  for (const LibraryLine& library : module.libraries) {
    const auto fact = locked_out(lock, {.id = note.id, .sha256 = library.sha256});
    if (fact) return "needs a library: " + library.file + " " + *fact;
  }
  return std::nullopt;
}

}  // namespace

std::variant<Trust, Refusal> judge_trust(const TrustSettings& settings, const PluginFile& file,
                                         const Module& module) {
  if (const auto fact = build_locked_out(settings.lock, file.note, module)) {
    return Refusal{file.path.string() + " " + *fact};
  }
  if (settings.signatures == SignaturePolicy::off) return Trust{};
  auto signed_by = signer_of_build(settings.keys, file);
  if (const auto* key = std::get_if<PublicKey>(&signed_by)) {
    return Trust{.signed_by = key->file.string(), .warning = {}};
  }
  auto& fault = std::get<NotSigned>(signed_by);
  if (settings.signatures == SignaturePolicy::require) return Refusal{std::move(fault.sentence)};
  return Trust{.signed_by = {}, .warning = std::move(fault.sentence)};
}

std::optional<std::string> distrusted(const TrustSettings& settings, const PluginNote& note,
                                      const Module& module, const Trust& before) {
  if (auto fact = build_locked_out(settings.lock, note, module)) return fact;
  if (settings.signatures != SignaturePolicy::require) return std::nullopt;
  const bool is_signed =
      std::any_of(settings.keys.begin(), settings.keys.end(),
                  [&](const auto& key) { return key.file.string() == before.signed_by; });
  if (is_signed) return std::nullopt;
  return "is a build of " + note.id + " " + note.version +
         " that none of the keys has signed; sign it, and put it into the plugins folder again";
}

Trust trust_of_loaded(const std::variant<Trust, Refusal>& judged) {
  if (const auto* trust = std::get_if<Trust>(&judged)) return *trust;
  return {.signed_by = {},
          .warning = "would be refused at the next start and runs until then: " +
                     std::get<Refusal>(judged).sentence};
}

std::filesystem::path signed_file(const std::filesystem::path& path) {
  if (path.extension() != signature_ending) return path;
  auto file = path;
  return file.replace_extension();
}

}  // namespace stepd::plugin
