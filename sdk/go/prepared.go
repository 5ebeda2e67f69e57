package stepd

import (
	"context"
	"encoding/json"
	"maps"
	"strconv"
	"strings"
	"time"

	"stepd.invalid/stepd/api"
)

const (
	prepareAttempts   = 3
	rowOutputBytesMax = 64 << 10
)

// A Prepared is a stored job that starts if and only if your transaction commits its row. It is
// not safe for concurrent use.
type Prepared struct {
	ID string
	// Committed reports that an earlier run with the same key has committed. Write nothing then.
	Committed bool

	client        *Client
	database, key string
	depthMax      int
	isWritten     bool
	output        json.RawMessage
}

// Prepare stores a job for a transaction that you begin and commit yourself; [Transact] does all of
// that for you. database is the database's name in stepd's configuration.
//
// Call [Prepared.WriteRow] in the transaction, and [Prepared.Submit] after the commit. If your
// program dies in between, stepd asks the database after ten seconds.
func (c *Client) Prepare(ctx context.Context, database string, job Job) (*Prepared, error) {
	transaction, _ := job.More["transaction"].(map[string]any)
	fields, more := map[string]any{}, map[string]any{}
	maps.Copy(fields, transaction)
	maps.Copy(more, job.More)
	fields["database"], more["transaction"], job.More = database, fields, more
	r, err := submitRequest(job)
	if err != nil {
		return nil, err
	}
	// A job that an earlier run has left may be discarded while stepd answers, which frees its key.
	for attempt := 1; ; attempt++ {
		var answer struct {
			ID, State  string
			Warnings   []api.Remark
			ExecuteKey string `json:"execute_key"`
			DepthMax   int    `json:"json_depth_max"`
		}
		if err := c.call(ctx, r, &answer); err != nil {
			return nil, err
		} else if answer.State == "prepared" {
			c.warnOfUnknownTypes(answer.ID, answer.Warnings)
		}
		if answer.State != "discarded" || attempt == prepareAttempts {
			return &Prepared{ID: answer.ID, Committed: answer.State != "prepared" && answer.State != "discarded",
				client: c, database: database, key: answer.ExecuteKey, depthMax: answer.DepthMax - 1}, nil
		}
	}
}

// WriteRow writes the job's row in the open transaction. If it fails, you must roll back. The job's
// steps find output, up to 64 KiB of JSON, at /steps/transaction/output.
func (p *Prepared) WriteRow(ctx context.Context, tx Tx, output any) error {
	err := p.encodeOutput(output)
	if err == nil {
		err = p.insert(ctx, tx, "done", p.output)
	}
	return p.wrote(err)
}

// WriteOutput adds the output to a row that this transaction has written without one.
func (p *Prepared) WriteOutput(ctx context.Context, tx Tx, output any) error {
	earlier := p.output
	err := p.encodeOutput(output)
	// MySQL counts no row if nothing changes.
	if err == nil && string(p.output) != string(earlier) {
		err = p.update(ctx, tx, "done", "state = 'done'")
	}
	return p.wrote(err)
}

func (p *Prepared) wrote(err error) error {
	if p.isWritten = err == nil; err != nil {
		err.(*Error).Job = p.ID
	}
	return err
}

func (p *Prepared) encodeOutput(output any) error {
	text, err := encodeForRow(output, p.depthMax)
	if len(text) > rowOutputBytesMax {
		return newError(ErrRefused, "output_too_large", "the output of the transaction has %d bytes: "+
			"at most %d are allowed", len(text), rowOutputBytesMax)
	}
	if p.output = text; string(text) == "null" {
		p.output = nil
	}
	return err
}

func (p *Prepared) insert(ctx context.Context, tx Tx, state string, output []byte) error {
	created, _ := strconv.ParseInt(strings.ReplaceAll(p.ID, "-", "")[:12], 16, 64) // RFC 9562, 5.7
	if p.Committed {
		return newError(ErrWrongState, "committed", "an earlier run has committed: write nothing if Committed is true")
	} else if time.Since(time.UnixMilli(created)) > 24*time.Hour {
		return newError(ErrWrongState, "prepared_too_long_ago", "the job was prepared more than a day ago: prepare it again")
	}
	isWritten, err := tx.changesOne(ctx, p.database, "INSERT INTO stepd_once SELECT %s, '', '%s', %s, %s, 0, %d "+
		"FROM stepd_once WHERE execute_key = 'database' AND part = %s AND call_number = 1", literal(p.key), state,
		jsonLiteral(output), literal(p.ID), time.Now().UnixMilli(), literal(p.database))
	if err == nil && !isWritten {
		return newError(ErrDatabase, "wrong_database", "stepd_once does not say that this database is %q: "+
			"connect to that database, or correct the name", p.database)
	}
	return err
}

// update gives the row a state and the current output, if it meets the condition.
func (p *Prepared) update(ctx context.Context, tx Tx, state, condition string) error {
	isWritten, err := tx.changesOne(ctx, p.database, "UPDATE stepd_once SET state = '%s', output = %s "+
		"WHERE execute_key = %s AND part = '' AND %s", state, jsonLiteral(p.output), literal(p.key), condition)
	if err == nil && !isWritten {
		return newError(ErrDatabase, "no_row", "the transaction does not hold the job's row: write the "+
			"row first, and do not commit or roll back in between")
	}
	return err
}

// Submit has stepd start the job if the database has its row. It returns false if the row was
// rolled back, or if stepd has not answered and will check later; [Prepared.Check] tells which.
func (p *Prepared) Submit(ctx context.Context) bool {
	return p.report(ctx, map[string]any{"confirm": true})
}

func (p *Prepared) report(ctx context.Context, body map[string]any) bool {
	if !p.isWritten || p.Committed {
		return p.Committed
	}
	r := post(jobPath(p.ID)+":submit", p.ID, body)
	r.timeout = min(p.client.config.Timeout, 5*time.Second)
	var answer struct{ Accepted bool }
	err := p.client.call(ctx, r, &answer)
	p.Committed = answer.Accepted
	return err == nil
}

// A Decision is what stepd knows about a job's transaction.
type Decision string

// These are the answers of [Prepared.Check].
const (
	DecisionCommitted Decision = "committed"
	DecisionDiscarded Decision = "discarded"
	DecisionOpen      Decision = "open" // The database or stepd cannot tell yet.
)

// Check makes stepd ask the database now, and waits up to five seconds for the answer. Call it
// after a rollback, or if the outcome of a commit is unknown.
func (p *Prepared) Check(ctx context.Context) Decision {
	decision := p.client.check(ctx, p.ID, 5*time.Second)
	p.Committed = p.Committed || decision == DecisionCommitted
	return decision
}

func (c *Client) check(ctx context.Context, id string, wait time.Duration) Decision {
	r := post(jobPath(id)+":check", id, map[string]any{"wait": durationText(wait)})
	r.timeout, r.hold = min(c.config.Timeout, 2*time.Second), wait
	var answer struct{ State string }
	switch err := c.call(ctx, r, &answer); {
	case err != nil || answer.State == "prepared":
		return DecisionOpen
	case answer.State == "discarded":
		return DecisionDiscarded
	}
	return DecisionCommitted
}
