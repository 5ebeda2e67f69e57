pkg_check_modules(libelf REQUIRED IMPORTED_TARGET GLOBAL libelf)
stepd_add_room(stepd_linkage PCH plain LIBRARIES PkgConfig::libelf)
