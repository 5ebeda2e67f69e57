stepd_add_room(stepd_schedule LIBRARIES stepd_engine absl::time)
