#include "plugins/http/connection.hpp"

#include <Poco/Exception.h>
#include <Poco/Net/DNS.h>
#include <Poco/Net/SocketAddress.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <iterator>
#include <system_error>

#include "plugins/http/exchange.hpp"

namespace http {
namespace {

using Poco::Net::StreamSocket;

constexpr std::chrono::milliseconds head_start{250};

[[nodiscard]] std::vector<int> descriptors_of(const std::vector<StreamSocket>& sockets) {
  std::vector<int> descriptors;
  std::transform(sockets.begin(), sockets.end(), std::back_inserter(descriptors),
                 [](const StreamSocket& socket) { return socket.impl()->sockfd(); });
  return descriptors;
}

}  // namespace

std::vector<Poco::Net::IPAddress> addresses_of(const std::string& host) {
  // An address is taken as it is: Poco::Net::DNS::resolve would ask for its name, and have none
  // without one.
  Poco::Net::IPAddress address;
  if (Poco::Net::IPAddress::tryParse(host, address)) return {address};
  return Poco::Net::DNS::hostByName(host).addresses();
}

std::vector<Poco::Net::IPAddress> permitted_addresses(const std::string& host, std::uint16_t port,
                                                      const stepd::network::EgressGuard& guard) {
  using stepd::network::IpAddress;
  auto addresses = addresses_of(host);
  const auto converted = [port](const Poco::Net::IPAddress& address) {
    const Poco::Net::SocketAddress target{address, port};
    return stepd::network::ip_address_of(*target.addr()).value_or(IpAddress{});
  };
  std::vector<IpAddress> all;
  std::ranges::transform(addresses, std::back_inserter(all), converted);
  const std::vector<IpAddress> permitted = guard.permitted(host, all, port);
  std::erase_if(addresses, [&](const Poco::Net::IPAddress& address) {
    return std::ranges::find(permitted, converted(address)) == permitted.end();
  });
  return addresses;
}

StreamSocket connect(const std::vector<Poco::Net::IPAddress>& addresses, std::uint16_t port,
                     Interruption& interruption) {
  std::string trouble = "it has no address";
  std::vector<StreamSocket> under_way;
  for (auto next = addresses.begin(); next != addresses.end() || !under_way.empty();) {
    if (next != addresses.end()) {
      try {
        StreamSocket socket;
        socket.connectNB({*next++, port});
        under_way.push_back(socket);
      } catch (const Poco::Exception& error) {
        trouble = error.displayText();
        continue;
      }
    }
    const auto ready = interruption.wait_writable(descriptors_of(under_way),
                                                  next == addresses.end()
                                                      ? Interruption::Clock::time_point::max()
                                                      : Interruption::Clock::now() + head_start);
    if (interruption.cause() != Interruption::Cause::none) {
      trouble = "it did not answer in time";
      break;
    }
    if (!ready) continue;
    const auto place = under_way.begin() + static_cast<std::ptrdiff_t>(*ready);
    StreamSocket socket = *place;
    under_way.erase(place);
    const int error = socket.impl()->socketError();
    if (error == 0) {
      socket.setBlocking(true);
      socket.setNoDelay(true);
      return socket;
    }
    trouble = std::generic_category().message(error);
  }
  throw ExchangeFailed{ExchangeFailed::Cause::unreachable, trouble};
}

}  // namespace http
