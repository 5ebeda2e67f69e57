/* Loads a shared library and ends: the least that the process of a plugin has to do. */
#include <dlfcn.h>
#include <stddef.h>
#include <unistd.h>

int main(int argc, char** argv) {
  if (argc != 2 || dlopen(argv[1], RTLD_NOW | RTLD_LOCAL) == NULL) return 1;
  return close(STDOUT_FILENO); /* The parent stops its clock here, before the exit. */
}
