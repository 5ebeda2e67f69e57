add_test(NAME "fuzz/the soak reports a planted failure and how to repeat it"
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/soak_test.py)

add_custom_target(fuzzers)
if(NOT CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  return()
endif()

# The path is relative, so that checkouts can share a compiler cache.
file(RELATIVE_PATH ignorelist ${CMAKE_BINARY_DIR}
  ${CMAKE_CURRENT_SOURCE_DIR}/coverage_ignorelist.txt)

# stepd_add_fuzzer(<name> <sentence> RUNS <count> PCH <name> LIBRARY <library> PARSERS <source>...)
# builds fuzz_<name> from <name>.cpp. The PARSERS, paths in the tree, are compiled again with
# coverage. The linker sees these copies first, and so prefers them to those in the library.
function(stepd_add_fuzzer name sentence)
  cmake_parse_arguments(PARSE_ARGV 2 arg "" "RUNS;PCH;LIBRARY" "PARSERS")
  set(target fuzz_${name})
  list(TRANSFORM arg_PARSERS PREPEND ${PROJECT_SOURCE_DIR}/)
  add_executable(${target} EXCLUDE_FROM_ALL ${arg_PARSERS} ${name}.cpp fuzz_target.cpp)
  # Clang would refuse the precompiled header with -fsanitize=fuzzer-no-link, which implies these.
  target_compile_options(${target} PRIVATE
    -fsanitize-coverage=inline-8bit-counters,pc-table,trace-cmp
    -fsanitize-coverage-ignorelist=${ignorelist})
  target_link_options(${target} PRIVATE -fsanitize=fuzzer LINKER:--allow-multiple-definition)
  target_link_libraries(${target} PRIVATE ${arg_LIBRARY})
  stepd_use_pch(${target} ${arg_PCH})
  stepd_group_sources(${target} 30)
  add_dependencies(fuzzers ${target})

  # libFuzzer would add files to a folder of seeds. With use_cmp it copies addresses into inputs.
  file(GLOB seeds CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/seeds/${name}/*)
  list(JOIN seeds "," seeds)
  add_test(NAME "fuzz/${sentence}"
    COMMAND ${target} -seed=1 -runs=${arg_RUNS} -use_cmp=0 -print_funcs=0 -seed_inputs=${seeds})
  set_tests_properties("fuzz/${sentence}" PROPERTIES LABELS integration)
endfunction()

stepd_add_fuzzer(http "HTTP requests get the same replies however they are split"
  RUNS 1000 PCH plain LIBRARY stepd_http
  PARSERS base/http/head.cpp base/http/body.cpp base/http/connection.cpp)
stepd_add_fuzzer(websocket "WebSocket frames are the same however they are split"
  RUNS 1000 PCH plain LIBRARY stepd_http
  PARSERS base/http/websocket_frames.cpp base/encoding/utf8.cpp)
stepd_add_fuzzer(worker "worker messages are refused or give valid records"
  RUNS 1000 PCH engine LIBRARY stepd_workers
  PARSERS host/executors/workers/message.cpp host/executors/workers/hello.cpp
          host/executors/workers/step_description.cpp host/executors/workers/call_messages.cpp
          base/json/json_cursor.cpp)
stepd_add_fuzzer(webhook "webhooks accept only correct signatures and valid bodies"
  RUNS 1000 PCH engine LIBRARY stepd_api
  PARSERS host/features/webhooks/webhook_signature.cpp host/features/webhooks/webhook_posting.cpp
          host/features/webhooks/webhook_form.cpp base/json/json_check.cpp base/json/json_cause.cpp)
