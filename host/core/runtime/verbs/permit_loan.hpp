#pragma once

#include "host/core/runtime/verbs/tree_verbs.hpp"

/// An undo that an operator has asked for waits for its queue like any job. If the compensation of
/// an ancestor waits for that undo and holds the permit, neither could go on, so the ancestor lends
/// the permit (Q1). Both functions block as `act_on_trees` does, and throw what the reader throws.
namespace stepd::runtime {

/// A compensation of `holder` waits for the undo of `child`. If `holder` has a queue's permit, this
/// starts that undo, or the undos below it, if they wait for their queue. A verb that is lost is
/// sent again when the compensation next looks.
void lend_permit(storage::Reader& reader, const AskJobs& ask, engine::JobId holder,
                 engine::JobId child);

/// The same for new undos of children whose ancestor already rolls back or is being undone. That
/// ancestor may be parked until the undo has succeeded. Any other job is left alone.
void borrow_permits(storage::Reader& reader, const AskJobs& ask,
                    const std::vector<engine::JobId>& undos);

}  // namespace stepd::runtime
