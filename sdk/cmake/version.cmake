# The version of stepd. sdk/python/pyproject.toml and sdk/node/package.json repeat it, because they
# are packaged without CMake; tests/end_to_end/version_test.py compares them with it.
set(STEPD_VERSION 1.5.0-dev)
string(REGEX MATCH "^[0-9.]+" STEPD_VERSION_NUMBER ${STEPD_VERSION})
