pkg_check_modules(elfutils REQUIRED IMPORTED_TARGET GLOBAL libdw libelf)
stepd_add_room(stepd_diagnostics LIBRARIES stepd_contained PkgConfig::elfutils)
