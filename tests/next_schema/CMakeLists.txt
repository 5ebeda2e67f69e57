# An object file comes before a library's, so these migrations replace the stores' own lists.
add_executable(stepd-next-schema migrations.cpp $<TARGET_OBJECTS:stepd>)
target_link_libraries(stepd-next-schema PRIVATE $<TARGET_PROPERTY:stepd,LINK_LIBRARIES>)
add_dependencies(stepd-next-schema stepd)
