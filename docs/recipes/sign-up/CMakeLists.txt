cmake_minimum_required(VERSION 4.4)
project(sign_up LANGUAGES CXX)
find_package(stepd REQUIRED)

stepd_add_plugin(sign_up sign_up.cpp)
