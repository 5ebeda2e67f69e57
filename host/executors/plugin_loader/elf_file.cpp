#include "host/executors/plugin_loader/elf_file.hpp"

#include <algorithm>
#include <limits>
#include <optional>

#include "base/encoding/hexadecimal.hpp"
#include "base/linkage/elf_image.hpp"

namespace stepd::plugin {
namespace {

#if defined(__x86_64__)
constexpr Elf64_Half machine_here = EM_X86_64;
#elif defined(__aarch64__)
constexpr Elf64_Half machine_here = EM_AARCH64;
#else
#error "name this processor's ELF machine"
#endif

using Offset = std::uint64_t;

/// Of all note segments: thousands of headers may name the same bytes, and all would be kept.
constexpr Offset note_bytes_max = Offset{1} << 20U;

Offset sum(Offset left, Offset right) {
  const Offset most = std::numeric_limits<Offset>::max();
  return left > most - right ? most : left + right;
}

bool is_text(std::string_view bytes) {
  return std::all_of(bytes.begin(), bytes.end(), [](char byte) {
    const auto value = static_cast<unsigned char>(byte);
    return value >= 0x20 || value == '\n' || value == '\r' || value == '\t';
  });
}

std::string not_elf(std::string_view bytes) {
  if (bytes.starts_with("!<arch>\n")) return "is a static library, not a shared one";
  std::string fact = "is not an ELF shared library: ";
  if (bytes.empty()) return fact + "it is empty";
  if (is_text(bytes.substr(0, 64))) return fact + "it begins with text";
  return fact + "it begins with the bytes " + text::hexadecimal(bytes.substr(0, 4));
}

std::string cut_short(std::string_view bytes, Offset end) {
  return "is cut short: its ELF headers speak of " + std::to_string(end) +
         " bytes and the file has " + std::to_string(bytes.size());
}

std::optional<std::string> wrong_kind(const Elf64_Ehdr& header) {
  if (header.e_ident[EI_CLASS] != ELFCLASS64) return "is a 32-bit ELF file and stepd is 64-bit";
  if (header.e_ident[EI_DATA] != ELFDATA2LSB) {
    return "is built for another processor: its numbers do not begin with their lowest byte";
  }
  if (header.e_machine != machine_here) {
    return "is built for another processor: its ELF machine is " +
           std::to_string(header.e_machine) + " and this one's is " + std::to_string(machine_here);
  }
  if (header.e_type == ET_REL) return "is an object file, not a shared library";
  if (header.e_type == ET_EXEC) return "is a program, not a shared library";
  if (header.e_type != ET_DYN) {
    return "is no shared library: its ELF type is " + std::to_string(header.e_type);
  }
  if (header.e_phnum == 0 || header.e_phentsize != sizeof(Elf64_Phdr)) {
    return "has no program headers that could be loaded";
  }
  return std::nullopt;
}

/// How long the file must be at least for its headers to be true.
Offset end_by_headers(const linkage::ElfImage& image, const Elf64_Ehdr& header) {
  Offset end = sum(header.e_phoff, Offset{header.e_phnum} * sizeof(Elf64_Phdr));
  for (const GElf_Phdr& segment : image.segments) {
    end = std::max(end, sum(segment.p_offset, segment.p_filesz));
  }
  if (header.e_shoff == 0) return end;
  for (const GElf_Shdr& section : image.sections) {
    if (section.sh_type == SHT_NOBITS || section.sh_type == SHT_NULL) continue;
    end = std::max(end, sum(section.sh_offset, section.sh_size));
  }
  const Offset table_bytes = std::max<Offset>(header.e_shnum, 1) * sizeof(Elf64_Shdr);
  return std::max(end, sum(header.e_shoff, table_bytes));
}

/// Some tools set a file's length before they write it. Linkers put the section headers last, and
/// only the first of those is ever all zeros.
bool has_unwritten_end(std::string_view bytes, const Elf64_Ehdr& header) {
  if (header.e_shoff == 0 || header.e_shnum < 2) return false;
  const Offset last = header.e_shoff + (Offset{header.e_shnum} - 1) * sizeof(Elf64_Shdr);
  return bytes.find_first_not_of('\0', last) == std::string_view::npos;
}

/// The notes of one segment; a malformed note ends the list.
std::vector<ElfNote> notes_in(std::string_view bytes, Elf* elf, const GElf_Phdr& segment) {
  Elf_Data* const data =
      elf_getdata_rawchunk(elf, static_cast<std::int64_t>(segment.p_offset), segment.p_filesz,
                           segment.p_align == 8 ? ELF_T_NHDR8 : ELF_T_NHDR);
  bytes.remove_prefix(segment.p_offset);
  std::vector<ElfNote> notes;
  GElf_Nhdr header{};
  std::size_t name_at = 0;
  std::size_t description_at = 0;
  for (std::size_t at = 0;
       (at = gelf_getnote(data, at, &header, &name_at, &description_at)) != 0;) {
    std::string_view name = bytes.substr(name_at, header.n_namesz);
    if (name.ends_with('\0')) name.remove_suffix(1);
    notes.push_back({name, header.n_type, bytes.substr(description_at, header.n_descsz)});
  }
  return notes;
}

std::string too_many_notes() {
  return "has more than " + std::to_string(note_bytes_max) + " bytes of ELF notes";
}

}  // namespace

std::variant<SharedLibrary, NotLoadable> read_shared_library(std::string_view bytes) {
  if (!bytes.starts_with(std::string_view(ELFMAG, SELFMAG))) {
    return NotLoadable{not_elf(bytes), bytes.size() < SELFMAG};
  }
  // libelf does not say why it rejects a file, so the first header is checked without it.
  Elf64_Ehdr header{};
  if (bytes.size() < sizeof header) return NotLoadable{cut_short(bytes, sizeof header), true};
  bytes.copy(reinterpret_cast<char*>(&header), sizeof header);
  if (auto fact = wrong_kind(header)) return NotLoadable{std::move(*fact)};
  const linkage::ElfImage image(bytes);
  const Offset end = end_by_headers(image, header);
  if (end > bytes.size()) return NotLoadable{cut_short(bytes, end), true};
  if (has_unwritten_end(bytes, header)) {
    return NotLoadable{"is only partly written: it ends in zeros", true};
  }
  if (image.segments.size() != header.e_phnum) return NotLoadable{"has damaged ELF headers"};

  SharedLibrary library;
  bool loads = false;
  Offset note_bytes = 0;
  for (const GElf_Phdr& segment : image.segments) {
    loads = loads || segment.p_type == PT_LOAD;
    if (segment.p_type != PT_NOTE) continue;
    note_bytes += segment.p_filesz;
    if (note_bytes > note_bytes_max) return NotLoadable{too_many_notes()};
    const auto found = notes_in(bytes, image.elf.get(), segment);
    library.notes.insert(library.notes.end(), found.begin(), found.end());
  }
  if (!loads) return NotLoadable{"has no program segment to load"};
  return library;
}

}  // namespace stepd::plugin
