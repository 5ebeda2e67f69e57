# cmake -D PLUGIN=<file> -D FOLDER=<folder> -P bundle_libraries.cmake
#
# Runs after a plugin is linked, and copies the shared libraries that are not the system's into the
# folder at the head of its run path.
cmake_minimum_required(VERSION 4.4)

# Sets <result> to the paths of the direct and indirect dependencies that are not the system's.
function(private_libraries file result)
  execute_process(COMMAND ldd "${file}" OUTPUT_VARIABLE listing COMMAND_ERROR_IS_FATAL ANY)
  string(REGEX MATCHALL "=> /[^\n]*" paths "${listing}")
  list(TRANSFORM paths REPLACE "^=> (.*) \\(0x[0-9a-f]+\\)$" "\\1")
  list(FILTER paths EXCLUDE REGEX "^((/usr|/usr/local)?/lib(64)?|/nix/store)/")
  list(FILTER paths EXCLUDE REGEX "/lib(stdc\\+\\+|gcc_s|[atl]san|ubsan|clang_rt)\\.[^/]*$")
  set(${result} "${paths}" PARENT_SCOPE)
endfunction()

unset(ENV{LD_PRELOAD})
# Without the old copies, the rest of the run path leads to the libraries that were linked.
file(REMOVE_RECURSE "${FOLDER}")
private_libraries("${PLUGIN}" libraries)
foreach(library IN LISTS libraries)
  cmake_path(GET library FILENAME name)
  file(REAL_PATH "${library}" original)
  file(MAKE_DIRECTORY "${FOLDER}")
  file(COPY_FILE "${original}" "${FOLDER}/${name}")
  file(CHMOD "${FOLDER}" "${FOLDER}/${name}" PERMISSIONS
    OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
  # A library's own run path would lead back to the originals. Without one it inherits the plugin's.
  private_libraries("${library}" needed)
  if(needed)
    file(RPATH_REMOVE FILE "${FOLDER}/${name}")
  endif()
endforeach()
file(REMOVE "${PLUGIN}.linking")
