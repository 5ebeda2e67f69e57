stepd_add_room(stepd_rules PCH store LIBRARIES stepd_definition)
