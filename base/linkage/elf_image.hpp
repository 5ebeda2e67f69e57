#pragma once

#include <gelf.h>

#include <memory>
#include <string_view>
#include <vector>

namespace stepd::linkage {

/// Opens any bytes with libelf. They must outlive the image, which only one thread may use.
/// Read records with the `gelf_get` functions: they check bounds, accept null, and return copies,
/// whereas a pointer into a damaged file may be misaligned.
struct ElfImage {
  explicit ElfImage(std::string_view bytes);

  /// It is null unless the bytes are a 64-bit, little-endian ELF file.
  std::unique_ptr<Elf, decltype(&elf_end)> elf{nullptr, elf_end};
  /// A table of headers that is truncated is empty. A section's place is its index.
  std::vector<GElf_Phdr> segments;
  std::vector<GElf_Shdr> sections;
};

}  // namespace stepd::linkage
