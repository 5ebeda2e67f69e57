#include "base/linkage/elf_image.hpp"

namespace stepd::linkage {

ElfImage::ElfImage(std::string_view bytes) {
  [[maybe_unused]] static const unsigned version = elf_version(EV_CURRENT);
  if (bytes.size() < sizeof(Elf64_Ehdr) || !bytes.starts_with(ELFMAG)) return;
  if (bytes[EI_CLASS] != ELFCLASS64 || bytes[EI_DATA] != ELFDATA2LSB) return;
  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-const-cast): only libelf's updates write the bytes.
  elf.reset(elf_memory(const_cast<char*>(bytes.data()), bytes.size()));
  GElf_Phdr segment{};
  while (gelf_getphdr(elf.get(), static_cast<int>(segments.size()), &segment) != nullptr) {
    segments.push_back(segment);
  }
  // In a file without sections, elf_getscn would make up the first one.
  std::size_t count = 0;
  if (elf_getshdrnum(elf.get(), &count) != 0) return;
  sections.resize(count);
  for (std::size_t at = 0; at < count; ++at) gelf_getshdr(elf_getscn(elf.get(), at), &sections[at]);
}

}  // namespace stepd::linkage
