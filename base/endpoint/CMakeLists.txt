# stepctl links this too, and is built without link-time optimisation.
set(CMAKE_INTERPROCEDURAL_OPTIMIZATION OFF)
stepd_add_room(stepd_endpoint PCH plain LIBRARIES Poco::NetSSL)
