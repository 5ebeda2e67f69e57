stepd_add_room(stepd_flow FOLDERS * LIBRARIES stepd_engine stepd_call stepd_values stepd_storage)
