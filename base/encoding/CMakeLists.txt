# Bundled plugins link this too, so it is compiled as they are. It uses only headers of Boost,
# because each plugin's process would have to load a shared library such as OpenSSL.
file(GLOB sources CONFIGURE_DEPENDS *.cpp)
add_library(stepd_encoding STATIC ${sources})
target_link_libraries(stepd_encoding PUBLIC stepd_build_options PRIVATE Boost::headers)
set_target_properties(stepd_encoding PROPERTIES
  CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON INTERPROCEDURAL_OPTIMIZATION OFF)
stepd_group_sources(stepd_encoding 12)
