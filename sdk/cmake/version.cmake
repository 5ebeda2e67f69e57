# The version of stepd. sdk/python/pyproject.toml, sdk/node/package.json and the vcpkg port repeat
# it, because they are read without CMake; tests/end_to_end/version_test.py compares them with it.
set(STEPD_VERSION 1.5.0-dev)
string(REGEX MATCH "^[0-9.]+" STEPD_VERSION_NUMBER ${STEPD_VERSION})
