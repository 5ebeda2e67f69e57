stepd_add_room(stepd_expression PCH plain LIBRARIES stepd_text PkgConfig::re2)
