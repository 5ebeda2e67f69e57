# Bundled plugins link this too, so it is compiled as they are and without Boost.JSON.
file(GLOB sources CONFIGURE_DEPENDS *.cpp)
add_library(stepd_network STATIC ${sources})
target_link_libraries(stepd_network PUBLIC stepd_build_options)
set_target_properties(stepd_network PROPERTIES
  CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON INTERPROCEDURAL_OPTIMIZATION OFF)
stepd_group_sources(stepd_network 12)
