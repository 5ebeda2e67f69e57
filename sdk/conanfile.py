"""The Conan recipe of the C++ SDK: `conan create sdk`."""

import re
from pathlib import Path

from conan import ConanFile  # type: ignore[import-not-found]
from conan.tools.cmake import CMake, cmake_layout  # type: ignore[import-not-found]
from conan.tools.files import copy  # type: ignore[import-not-found]


class StepdRecipe(ConanFile):
    name = "stepd"
    description = "Headers and CMake functions for plugins and clients of stepd, a durable job host"
    license = "MIT"
    package_type = "header-library"
    settings = "os", "arch", "compiler", "build_type"
    requires = "boost/[>=1.81]"
    generators = "CMakeDeps", "CMakeToolchain"
    exports_sources = "CMakeLists.txt", "cmake/*", "include/*"

    def set_version(self) -> None:
        text = Path(self.recipe_folder, "cmake/version.cmake").read_text("utf-8")
        self.version = re.findall(r"set\(STEPD_VERSION (\S+)\)", text)[0]

    def export_sources(self) -> None:
        copy(self, "LICENSE", Path(self.recipe_folder).parent, self.export_sources_folder)

    def layout(self) -> None:
        cmake_layout(self)

    def package_id(self) -> None:
        self.info.clear()

    def package(self) -> None:
        cmake = CMake(self)
        cmake.configure(variables={"STEPD_INSTALL_BOOST": "OFF"})
        cmake.install()
        copy(self, "LICENSE", self.source_folder, Path(self.package_folder, "licenses"))

    def package_info(self) -> None:
        # The SDK's own CMake package defines stepd_add_plugin, which a generated one would hide.
        self.cpp_info.set_property("cmake_find_mode", "none")
        self.cpp_info.builddirs = ["share/cmake/stepd"]
        self.cpp_info.bindirs = []
        self.cpp_info.libdirs = []
