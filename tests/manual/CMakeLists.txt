# The plugin of the sign-up recipe, for recipes_test.py.
stepd_add_test_plugin(recipe_sign_up ${PROJECT_SOURCE_DIR}/docs/recipes/sign-up/sign_up.cpp)
set_target_properties(recipe_sign_up PROPERTIES
  OUTPUT_NAME sign_up
  LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
