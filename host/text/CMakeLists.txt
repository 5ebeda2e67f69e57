stepd_add_room(stepd_text PCH plain LIBRARIES PkgConfig::re2)
