# What is the same for every broker.
stepd_add_plugin_library(stepd_broker_steps
  body_format.cpp metadata.cpp names.cpp places.cpp receive.cpp rewind.cpp send_queue.cpp
  settings.cpp steps.cpp url.cpp)
target_link_libraries(stepd_broker_steps PUBLIC stepd_encoding stepd::sdk Boost::headers
  PRIVATE OpenSSL::Crypto)

# stepd_add_broker(<name> LIBRARY <library> <source>...): a plugin needs the library of its own
# broker, and no other.
function(stepd_add_broker name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "LIBRARY" "")
  stepd_add_plugin_library(stepd_${name} ${arg_UNPARSED_ARGUMENTS})
  target_link_libraries(stepd_${name} PUBLIC stepd_broker_steps PRIVATE ${arg_LIBRARY} OpenSSL::SSL)
  stepd_add_bundled_plugin(${name} ${name}_plugin.cpp)
  target_link_libraries(${name} PRIVATE stepd_${name})
endfunction()

# For brokers whose library leaves the connection to others, or that have none that would do.
stepd_add_plugin_library(stepd_broker_line line.cpp)
target_link_libraries(stepd_broker_line PUBLIC stepd_broker_steps OpenSSL::SSL)

stepd_add_broker(rabbitmq LIBRARY PkgConfig::librabbitmq amqp_metadata.cpp amqp_stream_offset.cpp
  rabbitmq.cpp)
stepd_add_broker(redis LIBRARY PkgConfig::hiredis redis.cpp)
target_link_libraries(stepd_redis PRIVATE stepd_broker_line)
stepd_add_broker(nats LIBRARY PkgConfig::libnats nats.cpp nats_headers.cpp)
stepd_add_broker(mqtt LIBRARY stepd_broker_line mqtt.cpp mqtt_connection.cpp mqtt_packet.cpp)
stepd_add_broker(kafka LIBRARY PkgConfig::rdkafka kafka.cpp kafka_client.cpp kafka_receiver.cpp
  kafka_rewound_range.cpp)

# All but the entry points, so that tests reach it without loading a module.
add_library(stepd_brokers INTERFACE)
target_link_libraries(stepd_brokers INTERFACE stepd_rabbitmq stepd_redis stepd_nats stepd_mqtt
  PkgConfig::librabbitmq PkgConfig::hiredis PkgConfig::libnats)
