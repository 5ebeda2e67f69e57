#include "host/testing/plugin_checker/elf_contents.hpp"

#include "base/linkage/dynamic_section.hpp"
#include "base/linkage/elf_image.hpp"

namespace stepd::workshop {
namespace {

std::string name_at(Elf* elf, const GElf_Shdr& section, std::size_t offset) {
  const char* name = elf_strptr(elf, section.sh_link, offset);
  return name == nullptr ? "" : name;
}

void read_symbols(Elf* elf, const GElf_Shdr& section, Elf_Data* data, ElfContents& contents) {
  GElf_Sym symbol{};
  for (int index = 1; gelf_getsym(data, index, &symbol) != nullptr; ++index) {
    const auto binding = ELF64_ST_BIND(symbol.st_info);
    const auto visibility = ELF64_ST_VISIBILITY(symbol.st_other);
    std::string name = name_at(elf, section, symbol.st_name);
    if (symbol.st_shndx == SHN_UNDEF) {
      contents.wanted.push_back(std::move(name));
    } else if (binding != STB_LOCAL && visibility != STV_HIDDEN && visibility != STV_INTERNAL) {
      if (binding == STB_GNU_UNIQUE) contents.unique.push_back(name);
      contents.exported.push_back(std::move(name));
    }
  }
}

void read_versions(Elf* elf, const GElf_Shdr& section, Elf_Data* data, ElfContents& contents) {
  constexpr std::size_t versions_max = 10'000;
  GElf_Verneed need{};
  GElf_Vernaux version{};
  for (std::size_t at = 0; at < data->d_size; at += need.vn_next) {
    if (gelf_getverneed(data, static_cast<int>(at), &need) == nullptr) return;
    for (std::size_t next = at + need.vn_aux; need.vn_cnt-- != 0; next += version.vna_next) {
      if (contents.versions_needed.size() > versions_max) return;
      if (gelf_getvernaux(data, static_cast<int>(next), &version) == nullptr) break;
      contents.versions_needed.push_back(name_at(elf, section, version.vna_name));
      if (version.vna_next == 0) break;
    }
    if (need.vn_next == 0) return;
  }
}

}  // namespace

std::optional<ElfContents> read_contents(std::string_view bytes) {
  const linkage::ElfImage image(bytes);
  Elf* const elf = image.elf.get();
  ElfContents contents{.libraries = linkage::read_dynamic_section(bytes).needed};
  bool has_symbols = false;
  for (std::size_t index = 1; index < image.sections.size(); ++index) {
    const GElf_Shdr& section = image.sections[index];
    const bool is_symbols = section.sh_type == SHT_DYNSYM;
    if (!is_symbols && section.sh_type != SHT_GNU_verneed) continue;
    Elf_Data* const data = elf_getdata(elf_getscn(elf, index), nullptr);
    if (data == nullptr || section.sh_link >= image.sections.size()) continue;
    (is_symbols ? read_symbols : read_versions)(elf, section, data, contents);
    has_symbols = has_symbols || is_symbols;
  }
  if (!has_symbols) return std::nullopt;
  return contents;
}

}  // namespace stepd::workshop
