#include <algorithm>
#include <vector>

#include "tools/stepctl/client/job_fields.hpp"
#include "tools/stepctl/commands/commands.hpp"
#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/terminal/table.hpp"
#include "tools/stepctl/views/value_views.hpp"

namespace stepd::stepctl {
namespace {

constexpr std::size_t result_shown_max = 70;

using Child = api::ChildrenChildren;

std::string result_of(const Child& child) {
  if (child.error) return child.error->code + ": " + child.error->message;
  return cut(summary_line(child.output), result_shown_max, true);
}

void add_row(Table& table, const Child& child) {
  table.add({{child.step},
             {child.operation ? child.key + " " + *child.operation : child.key},
             {child.id},
             {or_empty(child.word), tone_of_state(or_empty(child.word))},
             {result_of(child)}});
}

/// Within each step, shorter keys come first, so that 2 comes before 10.
void sort_by_number(std::vector<Child>& children) {
  for (auto first = children.begin(); first != children.end();) {
    const auto last = std::find_if(
        first, children.end(), [first](const Child& child) { return child.step != first->step; });
    std::ranges::stable_sort(first, last, {}, [](const Child& child) { return child.key.size(); });
    first = last;
  }
}

}  // namespace

ExitCode run(const Session& session, const ListChildren& command) {
  Asked asked = command.asked;
  asked.set("limit", "1000");
  if (!session.json) asked.set("summary", "true");
  std::vector<Child> children;
  std::string text;  // of them, as they came
  for (bool more = true; more;) {
    const Answer answer = send(session.client, asked);
    const auto page = response_in<api::Children>(answer);
    if (!page) return refuse(session, answer);
    const std::vector<Child>& found = page->children;
    more = page->more && !found.empty();
    if (more) {
      asked.set("after_step", found.back().step);
      asked.set("after_key", found.back().key);
    }
    if (!children.empty() && !found.empty()) text += ",";
    text += elements_text(answer.body, "children");
    children.insert(children.end(), found.begin(), found.end());
  }
  if (session.json) {
    session.output.print(indented("{\"children\":[" + text + "]}"));
    return ExitCode::done;
  }
  Table table({"STEP", "KEY", "ID", "STATE", "RESULT"});
  std::string ids;
  sort_by_number(children);
  for (const Child& child : children) {
    ids += child.id + "\n";
    add_row(table, child);
  }
  if (session.output.quiet()) {
    session.output.print(ids);
  } else if (children.empty()) {
    const bool is_filtered = !asked.text("step").empty() || !asked.text("unsuccessful").empty();
    session.output.note("job " + command.id() + " has started no " +
                        (is_filtered ? "such jobs\n" : "jobs\n"));
  } else {
    session.output.print(table.text(session.output.out()));
  }
  return ExitCode::done;
}

}  // namespace stepd::stepctl
