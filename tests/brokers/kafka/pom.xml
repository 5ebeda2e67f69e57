<!-- Apache Kafka's server, which `tools/setup kafka` copies from Maven Central for the tests. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>stepd</groupId>
  <artifactId>kafka-for-tests</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <!-- Kafka 4 rejects the SCRAM login of librdkafka before 2.6.1. -->
      <version>3.9.1</version>
    </dependency>
  </dependencies>
</project>
