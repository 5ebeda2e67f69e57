set(model_check ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/model_check.py
  ${CMAKE_CURRENT_BINARY_DIR})

# Each is named by what it shows.
add_test(NAME "model_checking/D3: two hosts and three crashes break no promise"
  COMMAND ${model_check} sound)
add_test(NAME "model_checking/D2: any number of crashes breaks no promise"
  COMMAND ${model_check} any_number)
add_test(NAME "model_checking/D3: without the fence the model fails"
  COMMAND ${model_check} no_fence)
add_test(NAME "model_checking/A8: with no stale host there is no need of a barrier"
  COMMAND ${model_check} alone)
add_test(NAME "model_checking/a job settles unless it is disturbed for ever"
  COMMAND ${model_check} ends)
add_test(NAME "model_checking/every bug planted in the model breaks the promise it should"
  COMMAND ${model_check} bugs)
add_test(NAME "model_checking/the search comes across what it must"
  COMMAND ${model_check} sights)
add_test(NAME "model_checking/a search cut short is not taken for a complete one"
  COMMAND ${model_check} self_test)
add_test(NAME "model_checking/U17: a call that outlives its host overlaps with no repeat or undo"
  COMMAND ${model_check} worker_call)
get_directory_property(tests TESTS)
set_tests_properties(${tests} PROPERTIES LABELS integration)
# No change of the product's code can break the model, so its two largest searches run only
# in a long run.
set_tests_properties("model_checking/D3: two hosts and three crashes break no promise"
  "model_checking/every bug planted in the model breaks the promise it should"
  PROPERTIES TIMEOUT 900 LABELS long)
set_tests_properties("model_checking/D2: any number of crashes breaks no promise"
  PROPERTIES TIMEOUT 600)
