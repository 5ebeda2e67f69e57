# Bundled plugins link this too, so it is compiled as they are.
add_library(stepd_exports STATIC job_exports.cpp)
target_link_libraries(stepd_exports PUBLIC stepd_build_options)
set_target_properties(stepd_exports PROPERTIES
  CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON INTERPROCEDURAL_OPTIMIZATION OFF)
