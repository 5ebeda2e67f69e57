#include "base/linkage/dynamic_section.hpp"

#include <algorithm>
#include <cstdint>
#include <sstream>

#include "base/linkage/elf_image.hpp"

namespace stepd::linkage {
namespace {

constexpr std::size_t entries_max = 1024;
constexpr std::size_t folders_max = 256;
constexpr std::size_t string_bytes_max = 32768;

std::string_view bytes_from(std::string_view bytes, std::uint64_t offset) {
  return bytes.substr(std::min<std::uint64_t>(offset, bytes.size()));
}

/// The rest of the segment that is mapped at this address.
std::string_view mapped_at(std::string_view bytes, const std::vector<Elf64_Phdr>& segments,
                           std::uint64_t address) {
  for (const Elf64_Phdr& segment : segments) {
    if (segment.p_type != PT_LOAD || address < segment.p_vaddr) continue;
    const auto content = bytes_from(bytes, segment.p_offset).substr(0, segment.p_filesz);
    const auto rest = bytes_from(content, address - segment.p_vaddr);
    if (!rest.empty()) return rest;
  }
  return {};
}

}  // namespace

DynamicSection read_dynamic_section(std::string_view bytes) {
  const ElfImage image(bytes);
  const auto& segments = image.segments;
  const auto dynamic = std::ranges::find(segments, Elf64_Word{PT_DYNAMIC}, &Elf64_Phdr::p_type);
  if (dynamic == segments.end()) return {};
  const auto content =
      mapped_at(bytes, segments, dynamic->p_vaddr).substr(0, entries_max * sizeof(Elf64_Dyn));
  if (content.empty()) return {};
  Elf_Data* const data = elf_getdata_rawchunk(image.elf.get(), content.data() - bytes.data(),
                                              content.size(), ELF_T_DYN);
  std::vector<GElf_Dyn> entries;
  GElf_Dyn next{};
  for (int at = 0; gelf_getdyn(data, at, &next) != nullptr && next.d_tag != DT_NULL; ++at) {
    entries.push_back(next);
  }
  const auto table = std::ranges::find(entries, DT_STRTAB, &Elf64_Dyn::d_tag);
  if (table == entries.end()) return {};

  const std::string_view strings = mapped_at(bytes, segments, table->d_un.d_ptr);
  DynamicSection section;
  for (const Elf64_Dyn& entry : entries) {
    const auto rest = bytes_from(strings, entry.d_un.d_val).substr(0, string_bytes_max);
    const auto text = rest.substr(0, rest.find('\0'));
    if (entry.d_tag == DT_NEEDED && !text.empty()) section.needed.emplace_back(text);
    if (entry.d_tag == DT_SONAME) section.soname = text;
    if (entry.d_tag == DT_RPATH) section.rpath = text;
    if (entry.d_tag == DT_RUNPATH) section.runpath = text;
  }
  return section;
}

std::vector<std::string> run_path_entries(const std::string& run_path) {
  std::vector<std::string> entries;
  std::istringstream text(run_path);
  for (std::string entry; entries.size() < folders_max && std::getline(text, entry, ':');) {
    entries.push_back(entry);
  }
  return entries;
}

}  // namespace stepd::linkage
