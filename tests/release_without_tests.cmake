# Configures a release from a tree that has no folder tests/, with the preset and without one.
file(REMOVE_RECURSE ${WORK})
file(GLOB entries ${SOURCE}/*)
list(FILTER entries EXCLUDE REGEX "/(tests|build|\\.git)$")
file(COPY ${entries} DESTINATION ${WORK} PATTERN node_modules EXCLUDE)
execute_process(COMMAND ${CMAKE_COMMAND} --preset release WORKING_DIRECTORY ${WORK}
  OUTPUT_QUIET COMMAND_ERROR_IS_FATAL ANY)
execute_process(COMMAND ${CMAKE_COMMAND} -B build WORKING_DIRECTORY ${WORK}
  OUTPUT_QUIET COMMAND_ERROR_IS_FATAL ANY)
file(REMOVE_RECURSE ${WORK})
