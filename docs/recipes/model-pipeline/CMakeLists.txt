cmake_minimum_required(VERSION 4.4)
project(reviews LANGUAGES CXX)
find_package(stepd REQUIRED)

stepd_add_plugin(reviews reviews.cpp)
