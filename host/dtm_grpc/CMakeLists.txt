stepd_add_room(stepd_dtm_grpc LIBRARIES stepd_dtm_api PkgConfig::nghttp2)
