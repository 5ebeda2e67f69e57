cmake_minimum_required(VERSION 3.25)
project(reviews LANGUAGES CXX)
find_package(stepd REQUIRED)

stepd_add_plugin(reviews reviews.cpp)
