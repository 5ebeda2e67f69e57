cmake_minimum_required(VERSION 4.4)
project(fulfil LANGUAGES CXX)
find_package(stepd REQUIRED)

stepd_add_plugin(fulfil fulfil.cpp)
