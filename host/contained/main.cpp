#include "host/contained/module_main.hpp"
#include "host/network/certificate_authorities.hpp"

/// The program that the code of plugins runs in. It links what this room needs and nothing of the
/// daemon's, whose libraries take longer to load than all else that such a process does.
int main() {
  stepd::network::fall_back_to_system_authorities();
  stepd::contained::module_main();
}
