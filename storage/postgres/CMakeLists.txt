stepd_add_room(stepd_storage_postgres PCH store LIBRARIES stepd_exchange PkgConfig::libpq)
