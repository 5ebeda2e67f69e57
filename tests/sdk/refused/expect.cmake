# cmake -D COMPILER=<c++> -D INCLUDE=<folder> -D PRECOMPILED=<header> -D SOURCE=<file>
#       -P expect.cmake
#
# Passes when the compiler refuses the file with the sentences of its "refused" lines, and with no
# further error. It must accept a file without such a line. Another line may name flags.
file(STRINGS ${SOURCE} sentences REGEX "^// refused: ")
list(TRANSFORM sentences REPLACE "^// refused: " "")
file(STRINGS ${SOURCE} flag REGEX "^// compiled with: ")
string(REPLACE "// compiled with: " "" flag "${flag}")
separate_arguments(flag)
if(NOT flag)
  set(flag -include ${PRECOMPILED})
endif()
execute_process(
  COMMAND ${COMPILER} -std=c++20 ${flag} -DSTEPD_SEPARATE_COMPILATION -fsyntax-only
    -I${INCLUDE} ${SOURCE}
  RESULT_VARIABLE status
  ERROR_VARIABLE said)
string(REGEX MATCHALL ": (error|warning): " complaints "${said}")
list(LENGTH complaints found)
list(LENGTH sentences wanted)
if(NOT found EQUAL wanted OR (wanted EQUAL 0 AND NOT status EQUAL 0))
  message(FATAL_ERROR "${SOURCE} has ${found} errors instead of ${wanted}:\n${said}")
endif()
foreach(sentence IN LISTS sentences)
  string(FIND "${said}" "${sentence}" found)
  if(found EQUAL -1)
    message(FATAL_ERROR "${SOURCE} was refused without the sentence: ${sentence}\n${said}")
  endif()
endforeach()
