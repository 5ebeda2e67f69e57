// Package stepd runs and submits the jobs of stepd, a durable job orchestrator.
//
// A [Step] is declared once, without code, so that a program that only submits jobs imports no
// handler. A [Worker] inside your application runs the handlers. A [Client] submits jobs, waits for
// them and controls them. [Outbox] and [Transact] start a job together with a database transaction.
// A [Workflow] is a function that runs steps, sleeps and waits for events through a [Flow], and
// survives restarts. A [Class] has instances with a stored state, such as a wallet for each customer.
//
// # Values
//
// Arguments and outputs travel as JSON, by the rules of [encoding/json], and their schemas are
// derived from their types. Arguments are a struct or a map. A field is required unless it is a
// pointer or is tagged omitempty or omitzero, so give a new argument one of these. A call with a
// missing, unknown or mistyped argument waits for a worker that can read it. A number inside an
// interface arrives as a [encoding/json.Number], which keeps 64 bits.
//
// The package needs stepd 1.5.
package stepd
