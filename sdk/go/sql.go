package stepd

import (
	"context"
	"database/sql"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"stepd.invalid/stepd/internal/values"
)

// A Tx runs one statement without parameters in your open transaction, and returns the number of
// changed rows. It connects any driver or ORM for PostgreSQL, MySQL, MariaDB or SQLite.
// "stepctl database table" prints the tables that stepd needs there.
type Tx func(ctx context.Context, statement string) (rows int64, err error)

// SQL adapts a transaction of database/sql. It takes no *sql.DB, which would commit stepd's row
// apart from your data.
func SQL(tx *sql.Tx) Tx {
	return func(ctx context.Context, statement string) (int64, error) {
		result, err := tx.ExecContext(ctx, statement)
		if err != nil {
			return 0, err
		}
		return result.RowsAffected()
	}
}

// changesOne reports whether the statement has changed one row.
func (tx Tx) changesOne(ctx context.Context, database, format string, args ...any) (bool, error) {
	rows, err := tx(ctx, fmt.Sprintf(format, args...))
	if err != nil {
		return false, databaseFailure(err, database)
	}
	return rows == 1, nil
}

var (
	mysqlError = regexp.MustCompile(`\bError (\d{4})\b`)
	// These are the codes of a duplicate key, and with them a serialization failure and a deadlock.
	duplicateCodes = []string{"23505", "1062", "UNIQUE"}
	conflictCodes  = append([]string{"40001", "40P01", "1213"}, duplicateCodes...)
)

// databaseFailure finds the database's code without importing its driver.
func databaseFailure(cause error, database string) *Error {
	err := newError(ErrDatabase, "", "%w", cause)
	var postgres interface{ SQLState() string }
	if errors.As(cause, &postgres) {
		err.Code = postgres.SQLState()
	} else if found := mysqlError.FindStringSubmatch(err.Message); found != nil {
		err.Code = found[1]
	} else if strings.Contains(err.Message, "UNIQUE constraint failed") {
		err.Code = "UNIQUE"
	}
	if slices.Contains(conflictCodes, err.Code) {
		err.kind = ErrRowTaken
	} else if strings.Contains(err.Message, "stepd_once") || strings.Contains(err.Message, "stepd_outbox") {
		err.Message += " (to create stepd's tables, see: stepctl database table " + database + ")"
	}
	return err
}

// literal returns SQL that reads the same in every database and setting, and NULL for "".
func literal(text string) string {
	if text == "" {
		return "NULL"
	}
	quoted := "'" + strings.ReplaceAll(text, "'", "''") + "'"
	if !strings.Contains(text, `\`) {
		return quoted
	}
	// Two backslashes are one character or two, and either way the first is a backslash.
	mark := "<" + newID() + ">"
	return fmt.Sprintf(`replace(%s, '%s', substr('\\', 1, 1))`, strings.ReplaceAll(quoted, `\`, mark), mark)
}

// jsonLiteral returns the SQL of a column with JSON, and NULL for no text.
func jsonLiteral(text []byte) string { return literal(base64.StdEncoding.EncodeToString(text)) }

// encodeForRow also refuses what stepd would refuse only after the commit. stepd's default depth
// is 100, and it adds levels around the value.
func encodeForRow(value any, depthMax int) ([]byte, error) {
	text, err := encodeRequest(value)
	if err != nil {
		return nil, err
	} else if err := values.Acceptable(text, min(depthMax, 90)); err != nil {
		return nil, newError(ErrRefused, "not_json", "stepd cannot take the value: %w", err)
	}
	return text, nil
}

// An OutboxWriter writes jobs and messages to the table stepd_outbox; see [Outbox].
type OutboxWriter struct {
	tx     Tx
	tenant string
}

// Outbox writes jobs and messages in your transaction. stepd may be down; it later fetches each
// committed row once. If a write fails, roll back.
func Outbox(tx Tx) OutboxWriter { return OutboxWriter{tx: tx} }

// Tenant names the owner, if several tenants share the database. The default is the first.
func (o OutboxWriter) Tenant(name string) OutboxWriter { return OutboxWriter{o.tx, name} }

// Submit writes a job, and returns the id of the message that carries it. If the job's key names a
// job already, the row starts none. If that job has other content, the row asks for attention.
func (o OutboxWriter) Submit(ctx context.Context, job Job) (id string, _ error) {
	fields := job.fields()
	for _, name := range []string{"on_settled", "transaction"} {
		if fields[name] != nil {
			return "", newError(ErrRefused, "not_in_outbox", "a job in an outbox cannot have %q: remove it", name)
		}
	}
	text, err := encodeJob(fields, false)
	if err != nil {
		return "", err
	}
	return o.write(ctx, "job", Message{Body: encoded(text)})
}

// Publish writes a message, which can have only a type, a body and a correlation id. It returns
// the message's id.
func (o OutboxWriter) Publish(ctx context.Context, message Message) (id string, _ error) {
	if message.Type == "" || message.ID != "" || message.To != "" || message.Headers != nil {
		return "", newError(ErrRefused, "not_in_outbox", "a message in an outbox needs a Type, and "+
			"cannot have ID, To or Headers")
	}
	return o.write(ctx, "message", message)
}

func (o OutboxWriter) write(ctx context.Context, kind string, m Message) (string, error) {
	const bytesMax = 512 << 10
	for _, text := range []string{o.tenant, m.Type, m.Correlation} {
		if len(text) > 200 || strings.Contains(text, "\x00") {
			return "", newError(ErrRefused, "not_in_outbox", "%.40q has a NUL character or more than "+
				"200 bytes, which a tenant, type or correlation id in an outbox cannot", text)
		}
	}
	content, err := encodeForRow(m.Body, 90)
	if err != nil {
		return "", err
	} else if string(content) == "null" {
		content = []byte("{}")
	}
	if content[0] != '{' || len(content) > bytesMax {
		return "", newError(ErrRefused, "not_in_outbox", "the %s has %d bytes, and begins with %q: an "+
			"outbox takes a JSON object of at most %d bytes", kind, len(content), content[0], bytesMax)
	}
	id := newID()
	isWritten, err := o.tx.changesOne(ctx, "NAME", "INSERT INTO stepd_outbox (id, tenant, kind, type, "+
		"correlation, content) VALUES ('%s', %s, '%s', %s, %s, %s)", id, literal(o.tenant), kind,
		literal(m.Type), literal(m.Correlation), jsonLiteral(content))
	if err != nil {
		return "", err
	} else if !isWritten {
		return "", newError(ErrDatabase, "not_written", "stepd_outbox did not take the row: check its triggers and rules")
	}
	return id, nil
}

// Once makes a step's transaction take effect once, however often the call is repeated. Call it
// first in the transaction, write your data only if it returns true, and commit in either case.
// Once keeps no output, so a repeat must read that from your data, and call [Call.Submit] again.
//
// In a compensation, it returns true once, and only if the step's transaction has committed. If
// that has not, it can no longer. Once writes a row to the table stepd_once.
func (c *Call) Once(ctx context.Context, tx Tx) (isDue bool, _ error) {
	if c.Phase == PhaseExecute {
		return c.insertOnce(ctx, tx, "done")
	} else if c.Phase != PhaseCompensate {
		return false, fmt.Errorf("only a step or its compensation can use Once, not the phase %q", c.Phase)
	}
	if isVoid, err := c.insertOnce(ctx, tx, "void"); isVoid || err != nil {
		return false, err
	}
	const update = "UPDATE stepd_once SET %s WHERE execute_key = %s AND part = '' AND state %s 'done'"
	isDue, err := tx.changesOne(ctx, "NAME", update, "state = 'undone'", literal(c.ExecuteKey), "=")
	if isDue || err != nil {
		return isDue, err
	}
	// Under REPEATABLE READ, the transaction may not see the row that has refused its insert.
	isSeen, err := tx.changesOne(ctx, "NAME", update, "call_number = call_number + 1", literal(c.ExecuteKey), "<>")
	if err == nil && !isSeen {
		err = newError(ErrRowTaken, "row_unseen", "another call has just committed: roll back, and try again")
	}
	return false, err
}

// insertOnce returns false if the row exists. The insert waits for a transaction that holds it.
func (c *Call) insertOnce(ctx context.Context, tx Tx, state string) (bool, error) {
	if _, err := tx.changesOne(ctx, "NAME", "SAVEPOINT stepd_first"); err != nil {
		return false, err
	}
	isFirst, err := tx.changesOne(ctx, "NAME", "INSERT INTO stepd_once VALUES (%s, '', '%s', NULL, %s, %d, %d)",
		literal(c.ExecuteKey), state, literal(c.Job), c.Attempt, time.Now().UnixMilli())
	if failure, _ := err.(*Error); failure != nil && slices.Contains(duplicateCodes, failure.Code) {
		_, err = tx.changesOne(ctx, "NAME", "ROLLBACK TO SAVEPOINT stepd_first")
	} else if err == nil && !isFirst {
		err = newError(ErrDatabase, "not_written", "stepd_once did not take the row: check its triggers and rules")
	}
	return isFirst, err
}
