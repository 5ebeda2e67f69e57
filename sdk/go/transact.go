package stepd

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
	"strings"
	"time"
)

// A Driver is the kind of a database, as stepd's configuration names it.
type Driver string

// These are the SQL databases in which a job can start.
const (
	Postgres Driver = "postgres"
	MariaDB  Driver = "mariadb" // It also stands for MySQL.
	SQLite   Driver = "sqlite"
)

// A Database lets [Transact] run transactions of the type T. [SQLDatabase] and the module stepdpgx
// make one; replace Begin to choose an isolation level.
type Database[T any] struct {
	// Name and Driver are those in stepd's configuration.
	Name   string
	Driver Driver
	Begin  func(context.Context) (T, error)
	// Tx must return [sql.ErrTxDone] for a transaction that has ended.
	Tx               func(T) Tx
	Commit, Rollback func(context.Context, T) error
}

// SQLDatabase adapts a pool of database/sql.
func SQLDatabase(db *sql.DB, driver Driver, name string) Database[*sql.Tx] {
	return Database[*sql.Tx]{Name: name, Driver: driver, Tx: SQL,
		Begin: func(ctx context.Context) (*sql.Tx, error) {
			tx, err := db.BeginTx(ctx, nil)
			if err == nil && driver == SQLite {
				if err = requireDurable(ctx, tx); err != nil {
					tx.Rollback()
				}
			}
			return tx, err
		},
		Commit:   func(_ context.Context, tx *sql.Tx) error { return tx.Commit() },
		Rollback: func(_ context.Context, tx *sql.Tx) error { return tx.Rollback() }}
}

// requireDurable refuses an SQLite connection whose commit a power failure could undo.
func requireDurable(ctx context.Context, tx *sql.Tx) error {
	var level int
	var mode string
	err := tx.QueryRowContext(ctx, "PRAGMA synchronous").Scan(&level)
	if err == nil && level == 1 {
		err = tx.QueryRowContext(ctx, "PRAGMA journal_mode").Scan(&mode)
	}
	if err == nil && (level == 0 || mode == "wal") {
		return newError(ErrDatabase, "not_durable", "a job could run for a commit that a power failure "+
			"undoes: open the database with PRAGMA synchronous = FULL")
	}
	return err
}

// Transacted is the result of [Transact].
type Transacted struct {
	// Job is the job's id.
	Job string
	// Repeated reports that an earlier run with the same key had committed, so write was not called.
	Repeated bool
	// Confirmed is false if stepd has not answered after the commit. It starts the job when it can.
	Confirmed bool
}

// Transact calls write in a transaction, and starts the job if and only if that commits. The job's
// steps find the result of write at /steps/transaction/output.
//
// write must neither commit nor roll back. If it fails or panics, the transaction is rolled back,
// and its error is returned as it is. After [ErrRowTaken] or [ErrCommitUnknown], call Transact again
// with the same [Job.Key]; it does not commit twice.
func Transact[T any](ctx context.Context, client *Client, db Database[T], job Job, write func(T) (any, error)) (Transacted, error) {
	if db.Driver != Postgres && db.Driver != MariaDB && db.Driver != SQLite {
		return Transacted{}, newError(ErrRefused, "bad_driver", "%q is not an SQL driver of stepd: "+
			"use Postgres, MariaDB or SQLite", db.Driver)
	}
	for attempt := 1; ; attempt++ {
		prepared, err := client.prepareOrTakeOver(ctx, db.Name, job)
		if err != nil {
			return Transacted{}, err
		}
		t := transaction[T]{db: db, Prepared: prepared}
		if !t.Committed {
			err = t.run(ctx, write)
		}
		// Another run or a check-back was faster.
		if errors.Is(err, ErrRowTaken) && !t.hasRow && t.Check(ctx) == DecisionDiscarded && attempt < prepareAttempts {
			continue
		}
		if t.Committed && !t.hasRow {
			return Transacted{t.ID, true, true}, nil
		} else if err != nil {
			return Transacted{Job: t.ID}, err
		}
		// stepd need not check a row that was there just before the commit. MySQL's COMMIT proves
		// nothing, because it also succeeds after a deadlock has rolled back.
		report := map[string]any{"confirm": false}
		if db.Driver != MariaDB && t.token != nil {
			report = stated(report, map[string]any{"verified": true, "output": t.output})
		}
		t.isWritten = true
		return Transacted{t.ID, false, t.report(context.WithoutCancel(ctx), report)}, nil
	}
}

// prepareOrTakeOver also takes the key of a job with other content that has not committed.
func (c *Client) prepareOrTakeOver(ctx context.Context, database string, job Job) (*Prepared, error) {
	prepared, err := c.Prepare(ctx, database, job)
	if taken, _ := err.(*Error); errors.Is(err, ErrKeyTaken) && taken.Job != "" &&
		c.check(ctx, taken.Job, 5*time.Second) == DecisionDiscarded {
		return c.Prepare(ctx, database, job)
	}
	return prepared, err
}

// A transaction is one attempt of Transact. While the application's function runs, the row is
// pending: its state is "undone", and its output is a token that a concurrent run does not have.
// So a function that commits by itself and then fails starts no job.
type transaction[T any] struct {
	*Prepared
	db     Database[T]
	token  []byte // It is nil if the role may not update the row, which is then "done" at once.
	hasRow bool
}

func (t *transaction[T]) run(ctx context.Context, write func(T) (any, error)) error {
	// What follows a failure must happen even if that was the end of the context.
	lasting := context.WithoutCancel(ctx)
	isCommitted := false
	defer func() {
		if !isCommitted { // The next run would otherwise find this job prepared.
			t.client.check(lasting, t.ID, 0)
		}
	}()
	tx, err := t.db.Begin(ctx)
	if _, isOwn := err.(*Error); isOwn {
		return err
	} else if err != nil {
		return databaseFailure(err, t.database)
	}
	if err := t.fill(ctx, tx, write); err != nil {
		return err
	}
	if err := t.db.Commit(ctx, tx); err != nil {
		return t.resolveCommit(lasting, err)
	}
	isCommitted = true
	return nil
}

// fill writes the row and the application's data, or rolls back.
func (t *transaction[T]) fill(ctx context.Context, tx T, write func(T) (any, error)) (err error) {
	state := "void" // A row gets this state if the function has committed it by itself.
	isFilled := false
	defer func() {
		if isFilled {
			return
		}
		lasting, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		if t.db.Rollback(lasting, tx); t.hasRow && t.token != nil {
			t.decideApart(lasting, state)
		}
	}()
	if err := t.begin(ctx, t.db.Tx(tx)); err != nil {
		return err
	}
	output, err := write(tx)
	if err == nil {
		err = t.encodeOutput(output)
	}
	if err == nil && t.token != nil {
		err = t.decide(ctx, t.db.Tx(tx), "done")
	} else if err == nil && t.output != nil {
		err = t.update(ctx, t.db.Tx(tx), "done", "state = 'done'")
	} else if err != nil {
		return err
	}
	if errors.Is(err, sql.ErrTxDone) && ctx.Err() == nil {
		state = "done"
		return t.wrote(newError(ErrDatabase, "transaction_ended", "the function has ended the "+
			"transaction, and job %s runs if it has committed: remove its Commit and Rollback", t.ID))
	}
	isFilled = err == nil
	return err
}

func (t *transaction[T]) begin(ctx context.Context, tx Tx) (err error) {
	mayUpdate := true // A role that may only select and insert cannot decide a pending row.
	switch t.db.Driver {
	case Postgres: // The commit has to survive a power failure.
		_, err = tx.changesOne(ctx, t.database, "SELECT set_config('synchronous_commit', 'on', true) "+
			"WHERE current_setting('synchronous_commit') = 'off'")
		if err == nil {
			mayUpdate, err = tx.changesOne(ctx, t.database,
				"SELECT 1 WHERE has_column_privilege('stepd_once', 'state', 'UPDATE')")
		}
	case MariaDB:
		_, err = tx.changesOne(ctx, t.database, "UPDATE stepd_once SET state = state WHERE 1 = 0")
		if denied, _ := err.(*Error); denied != nil && (denied.Code == "1142" || denied.Code == "1143") {
			mayUpdate, err = false, nil
		}
	}
	state := "done"
	if mayUpdate {
		state, t.token = "undone", []byte(strconv.Quote(newID()))
	}
	if err == nil {
		err = t.insert(ctx, tx, state, t.token)
	}
	t.hasRow = err == nil
	return err
}

func (t *transaction[T]) decide(ctx context.Context, tx Tx, state string) error {
	return t.update(ctx, tx, state, "state = 'undone' AND output = "+jsonLiteral(t.token))
}

// decideApart decides a pending row that the function has committed, if there is one. After a
// failure here the row stays pending, and its job asks for attention.
func (t *transaction[T]) decideApart(ctx context.Context, state string) {
	tx, err := t.db.Begin(ctx)
	if err != nil {
		return
	}
	defer t.db.Rollback(ctx, tx)
	if t.decide(ctx, t.db.Tx(tx), state) == nil && t.db.Commit(ctx, tx) == nil && state == "void" {
		t.client.config.Logger.Warn("stepd: a transaction's function has committed by itself and then "+
			"failed; the job is discarded, but what the function has committed stays", "job", t.ID)
	}
}

// resolveCommit returns nil if stepd finds that the transaction has committed after all.
func (t *transaction[T]) resolveCommit(ctx context.Context, cause error) error {
	failure := databaseFailure(cause, t.database)
	failure.Job = t.ID
	// The job's row was checked when it was written, so a violated constraint is the application's.
	if t.db.Driver == Postgres && (strings.HasPrefix(failure.Code, "23") || strings.HasPrefix(failure.Code, "P0")) {
		failure.kind = ErrDatabase
		return failure
	} else if failure.kind == ErrRowTaken {
		return failure
	}
	switch t.Check(ctx) {
	case DecisionCommitted:
		return nil
	case DecisionDiscarded:
		failure = newError(ErrDatabase, "commit_lost", "COMMIT has failed, and nothing is committed: %w", cause)
	default:
		failure = newError(ErrCommitUnknown, "commit_unknown", "the outcome of COMMIT is unknown (%w); if "+
			"it has succeeded, job %s will run", cause, t.ID)
	}
	failure.Job = t.ID
	return failure
}
