# The plugins of the recipes and of the guide to workflow functions, for the tests of this folder.
function(stepd_add_manual_plugin name source)
  stepd_add_test_plugin(manual_${name} ${source})
  set_target_properties(manual_${name} PROPERTIES
    OUTPUT_NAME ${name}
    LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
endfunction()

set(docs ${PROJECT_SOURCE_DIR}/docs)
stepd_add_manual_plugin(sign_up ${docs}/recipes/sign-up/sign_up.cpp)
stepd_add_manual_plugin(fulfil ${docs}/recipes/order-fulfilment/fulfil.cpp)
stepd_add_manual_plugin(reviews ${docs}/recipes/model-pipeline/reviews.cpp)

set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${docs}/guides/functions.md)
file(READ ${docs}/guides/functions.md guide)
string(REGEX MATCH "```cpp\n([^`]+)```" shown "${guide}")
file(CONFIGURE OUTPUT shop.cpp CONTENT "${CMAKE_MATCH_1}" @ONLY)
stepd_add_manual_plugin(shop ${CMAKE_CURRENT_BINARY_DIR}/shop.cpp)
