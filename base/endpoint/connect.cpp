#include "base/endpoint/connect.hpp"

#include <Poco/Net/NetException.h>
#include <Poco/Net/SecureStreamSocket.h>
#include <netinet/in.h>
#include <netinet/tcp.h>

#include <cerrno>

namespace stepd::endpoint {
namespace {

namespace net = Poco::Net;

constexpr long connect_seconds = 5;
constexpr int probe_seconds = 10;

net::StreamSocket secured(net::StreamSocket socket, const Address& address,
                          const std::string& ca_file) {
  constexpr int chain_max = 9;
  try {
    // Strictly: else Poco asks no name of a server on this machine.
    const net::Context::Ptr context(new net::Context(net::Context::TLS_CLIENT_USE, ca_file,
                                                     net::Context::VERIFY_STRICT, chain_max,
                                                     ca_file.empty()));
    socket.setReceiveTimeout(Poco::Timespan(connect_seconds, 0));
    auto secure = net::SecureStreamSocket::attach(socket, address.host, context);
    secure.verifyPeerCertificate(address.host);
    return secure;
  } catch (const Poco::Exception& trouble) {
    throw Untrusted("no TLS with " + to_text(address) + ": " + trouble.displayText() +
                    "; it must listen with tls:, and have an unexpired certificate for " +
                    address.host + " from an authority that the system or --ca-file names");
  }
}

}  // namespace

net::StreamSocket connect(const Address& address, const std::string& ca_file) {
  try {
    net::StreamSocket socket;
    if (address.kind == Address::Kind::unix_socket) {
      socket.connect(net::SocketAddress(net::SocketAddress::UNIX_LOCAL, address.path));
    } else {
      socket.connect(net::SocketAddress(address.host, address.port),
                     Poco::Timespan(connect_seconds, 0));
      socket.setNoDelay(true);
      // Some answers may take any time, so only probes show that the path has died.
      socket.setKeepAlive(true);
      socket.setOption(IPPROTO_TCP, TCP_KEEPIDLE, probe_seconds);
      socket.setOption(IPPROTO_TCP, TCP_KEEPINTVL, probe_seconds);
    }
    return address.has_tls ? secured(socket, address, ca_file) : socket;
  } catch (const net::ConnectionRefusedException&) {
    throw Unreachable("nothing is listening there");
  } catch (const Poco::IOException& trouble) {
    if (trouble.code() == ENOENT) throw Unreachable("there is no such socket");
    if (trouble.code() == EACCES) {
      throw Unreachable("this user may not open the socket; the user stepd runs as may (sudo -u)");
    }
    throw Unreachable(trouble.displayText());
  } catch (const Poco::Exception& trouble) {
    throw Unreachable(trouble.displayText());
  }
}

net::HTTPRequest request_to(const Address& address, const std::string& path,
                            const std::string& token) {
  net::HTTPRequest request(net::HTTPRequest::HTTP_GET, address.prefix + path,
                           net::HTTPMessage::HTTP_1_1);
  if (address.kind == Address::Kind::tcp) {
    request.setHost(address.host, address.port);
  } else {
    request.setHost("localhost");
  }
  if (!token.empty()) request.set("Authorization", "Bearer " + token);
  return request;
}

}  // namespace stepd::endpoint
