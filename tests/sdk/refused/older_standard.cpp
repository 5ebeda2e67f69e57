// refused: this header is C++20
// compiled with: -std=c++17 -fmax-errors=1
#include <stepd/plugin.hpp>
