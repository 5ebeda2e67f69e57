#include <algorithm>
#include <boost/describe.hpp>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <set>
#include <stepd/plugin.hpp>
#include <utility>
#include <vector>

#include "plugins/archive/archive_reader.hpp"

namespace archives {

struct Settings {
  std::string files{};  // This folder has a subfolder for each tenant.
  std::optional<std::int64_t> file_bytes_max{};
};
BOOST_DESCRIBE_STRUCT(Settings, (), (files, file_bytes_max))

struct Request {
  std::string file;
  std::optional<std::string> into;
  std::optional<std::uint64_t> bytes_max;
  std::optional<std::string> encoding;
};
BOOST_DESCRIBE_STRUCT(Request, (), (file, into, bytes_max, encoding))

struct UnpackedFile {
  std::string path;
  std::uint64_t bytes = 0;
};
BOOST_DESCRIBE_STRUCT(UnpackedFile, (), (path, bytes))

struct Unpacked {
  std::vector<UnpackedFile> files;
};
BOOST_DESCRIBE_STRUCT(Unpacked, (), (files))

namespace {

namespace fs = std::filesystem;

/// The list of files must fit into the step's output.
constexpr std::size_t files_max = 5'000;

[[nodiscard]] fs::path inner_path(const ArchiveReader& reader, const std::string& name) {
  fs::path path = fs::path{name}.lexically_normal();
  if (path.is_absolute() || !path.has_filename() || path == "." || *path.begin() == "..") {
    reader.refuse("\"" + name +
                  "\" would leave the folder: ask for an archive with relative names");
  }
  return path;
}

/// Reads all the data, because the sizes that an archive states need not be true.
[[nodiscard]] Unpacked list_files(stepd::Context& context, ArchiveReader reader,
                                  const fs::path& into, std::uint64_t bytes_max) {
  Unpacked all;
  std::uint64_t bytes = 0;
  std::set<fs::path> paths;
  while (const auto name = reader.next()) {
    const fs::path path = into / inner_path(reader, *name);
    if (!paths.insert(path).second) reader.refuse("it has \"" + *name + "\" twice: pack it again");
    if (paths.size() > files_max) reader.refuse("it has over 5,000 files: unpack it with a script");
    UnpackedFile& file = all.files.emplace_back(path.string());
    while (const std::size_t count = reader.read().size()) {
      context.throw_if_stop_requested();
      file.bytes += count;
      bytes += count;
      if (bytes <= bytes_max) continue;
      throw stepd::Refused{"file_too_large",
                           "/file: the unpacked files exceed " + std::to_string(bytes_max) +
                               " bytes: raise bytes_max, or the plugin's file_bytes_max"};
    }
  }
  const auto nested =
      std::ranges::adjacent_find(paths, [](const fs::path& one, const fs::path& next) {
        return std::ranges::mismatch(one, next).in1 == one.end();
      });
  if (nested != paths.end()) {
    reader.refuse("\"" + nested->filename().string() + "\" is a file and a folder: pack it again");
  }
  if (!context.takes_output(all)) reader.refuse("its names are too long: unpack it with a script");
  return all;
}

}  // namespace

class Unpack : public stepd::Step<Request, Unpacked> {
 public:
  explicit Unpack(std::shared_ptr<Settings> settings) : settings_{std::move(settings)} {}

  Unpacked execute(stepd::Context& context, const Request& request) try {
    const files::TenantFolder folder{settings_->files, context};
    const files::Upload file = folder.open_existing(request.file);
    const auto limit = static_cast<std::uint64_t>(
        settings_->file_bytes_max.value_or(files::default_file_bytes_max));
    const std::string into = request.into ? *request.into : folder.job_folder();
    static_cast<void>(folder.create_folder(into, "/into"));
    Unpacked all = list_files(context, {file, request.file, request.encoding}, into,
                              std::min(limit, request.bytes_max.value_or(limit)));
    ArchiveReader reader{file, request.file, request.encoding};
    const fs::path itself = folder.place_of(request.file, "/file").name;
    for (const UnpackedFile& each : all.files) {
      if (folder.place_of(each.path, "/file").name != itself) continue;
      reader.refuse("a file in it would replace it: set into");
    }
    for (const UnpackedFile& each : all.files) {
      static_cast<void>(reader.next());
      files::Download target{folder.place_of(each.path, "/file"), each.bytes};
      for (std::string_view bytes; !(bytes = reader.read()).empty();) {
        context.throw_if_stop_requested();
        if (!target.append(bytes))
          throw files::FileError{request.file + " changed while it was read"};
      }
      target.commit();
    }
    return all;
  } catch (const files::FileError& error) {
    files::throw_answer(error);
  }

 private:
  std::shared_ptr<Settings> settings_;  // The plugin's description and each call's object own it.
};

}  // namespace archives

STEPD_PLUGIN("archive", "0.1.0", plugin) {
  const auto settings = std::make_shared<archives::Settings>();
  plugin.on_init<archives::Settings>(
      [settings](const archives::Settings& given) { *settings = given; });
  plugin.step<archives::Unpack>("archive.unpack", settings)
      .title("Unpack a ZIP, gzip or tar file")
      .description("The files go into the job's folder, unless into names another one.");
}
