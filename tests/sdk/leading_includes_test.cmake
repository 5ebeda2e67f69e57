# cmake -D SCRIPT=<leading_includes.cmake> -D WORK=<folder> -P leading_includes_test.cmake
#
# Which headers a plugin precompiles.
file(REMOVE_RECURSE ${WORK})
set(plugin "#include <stepd/plugin.hpp>\n")
file(WRITE ${WORK}/plain.cpp "// A comment.\n/* And **\n another. */\n#include <set>\n${plugin}\
#include <map>\nint a[] = {1};\n")
file(WRITE ${WORK}/steps.hpp "#ifndef STEPS_HPP\n#define STEPS_HPP\n#include <stepd/workflow.hpp>\n\
struct Order {};\n#endif\n")
file(WRITE ${WORK}/through_header.cpp "#include \"steps.hpp\"\n#include <stepd/messages.hpp>\n")
file(WRITE ${WORK}/macro_first.cpp "#define STEPD_PLAIN_DURATIONS\n${plugin}")
file(WRITE ${WORK}/library_first.cpp "#include <vendor/config.h>\n${plugin}")
file(WRITE ${WORK}/elsewhere.cpp
  "${plugin}#include \"gdal_priv.h\"\n#include <stepd/messages.hpp>\n")
file(WRITE ${WORK}/without_sdk.cpp "#include <set>\n")

function(expect sources expected)
  execute_process(COMMAND ${CMAKE_COMMAND} "-DSOURCES=${sources}" -D HEADER=${WORK}/header.hpp
    -P ${SCRIPT} WORKING_DIRECTORY ${WORK} COMMAND_ERROR_IS_FATAL ANY)
  file(READ ${WORK}/header.hpp text)
  if(NOT text STREQUAL expected)
    message(SEND_ERROR "${sources} precompile:\n${text}instead of:\n${expected}")
  endif()
endfunction()

expect("plain.cpp;steps.hpp;other.c" "#include <set>\n${plugin}")
expect(elsewhere.cpp "${plugin}")
expect(macro_first.cpp "")
expect(library_first.cpp "#include <vendor/config.h>\n${plugin}")
expect("plain.cpp;library_first.cpp" "")
expect("plain.cpp;without_sdk.cpp" "")
expect("plain.cpp;through_header.cpp" "${plugin}")
expect(through_header.cpp "${plugin}#include <stepd/workflow.hpp>\n")
file(READ ${WORK}/header.hpp.d dependencies)
if(NOT dependencies MATCHES "through_header.cpp .*steps.hpp")
  message(SEND_ERROR "an edit would leave the header as it is: ${dependencies}")
endif()
