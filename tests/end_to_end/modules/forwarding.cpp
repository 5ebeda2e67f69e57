// The steps of tests/clients/references_test.py, which put a customer's JSON into a job.
#include <stepd/client/job.hpp>
#include <stepd/workflow.hpp>
#include <string>

struct Forward {
  std::string name;
  boost::json::value profile;
  bool wraps = false;
};
BOOST_DESCRIBE_STRUCT(Forward, (), (name, profile, wraps))

namespace {

namespace client = stepd::client;

boost::json::object job_of(const Forward& given) {
  const auto profile = given.wraps ? client::literal(given.profile) : given.profile;
  return client::Job(given.name)
      .step("it", "demo.noop")
      .output(boost::json::array{profile, client::cel("1 + 1")})
      .json();
}

void from_call(stepd::Context& call, const Forward& given) { call.submit(job_of(given)); }

void from_spawn(stepd::Context& call, const Forward& given) {
  call.spawn("it", job_of(given));
  call.wait_for_children();
}

void from_flow(stepd::Flow& flow, const Forward& given) { flow.submit(job_of(given)); }

}  // namespace

STEPD_PLUGIN("cpp", "1.0.0", plugin) {
  plugin.step<from_call>("cpp.from_call");
  plugin.step<from_spawn>("cpp.from_spawn");
  plugin.workflow<from_flow>("cpp.from_flow");
}
