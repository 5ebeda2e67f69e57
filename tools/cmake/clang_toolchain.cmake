# The presets of CI and of the quickstart use clang, which compiles them sooner than g++. They take
# the newest one, because Debian's default is too old for GCC 16's library.
include(${CMAKE_CURRENT_LIST_DIR}/toolchain.cmake)

file(GLOB clangs /usr/bin/clang-[0-9][0-9])
list(REVERSE clangs)
find_program(CMAKE_C_COMPILER NAMES ${clangs} clang cc REQUIRED)
list(TRANSFORM clangs REPLACE clang- clang++-)
find_program(CMAKE_CXX_COMPILER NAMES ${clangs} clang++ c++ REQUIRED)
