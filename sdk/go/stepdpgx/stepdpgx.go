// Package stepdpgx lets stepd write in the transactions of pgx.
package stepdpgx

import (
	"context"
	"database/sql"
	"errors"

	"github.com/jackc/pgx/v5"

	"stepd.invalid/stepd"
)

// Tx adapts a transaction for [stepd.Outbox], [stepd.Call.Once] and [stepd.Prepared].
func Tx(tx pgx.Tx) stepd.Tx {
	return func(ctx context.Context, statement string) (int64, error) {
		// pgx does not prepare a statement without arguments, so these do not fill its cache.
		tag, err := tx.Exec(ctx, statement)
		if errors.Is(err, pgx.ErrTxClosed) {
			return 0, sql.ErrTxDone
		}
		return tag.RowsAffected(), err
	}
}

// A Pool is a *pgxpool.Pool, or a *pgx.Conn without an open transaction. A pgx.Tx is none, because
// its nested transaction would commit nothing.
type Pool interface {
	BeginTx(context.Context, pgx.TxOptions) (pgx.Tx, error)
}

// Database adapts a pool for [stepd.Transact]. name is the database's name in stepd's configuration.
func Database(pool Pool, name string) stepd.Database[pgx.Tx] {
	return stepd.Database[pgx.Tx]{Name: name, Driver: stepd.Postgres, Tx: Tx,
		Begin: func(ctx context.Context) (pgx.Tx, error) {
			if conn, isConn := pool.(*pgx.Conn); isConn && conn.PgConn().TxStatus() != 'I' {
				return nil, errors.New("the connection is in a transaction: end it, or use Prepare")
			}
			return pool.BeginTx(ctx, pgx.TxOptions{})
		},
		Commit:   func(ctx context.Context, tx pgx.Tx) error { return tx.Commit(ctx) },
		Rollback: func(ctx context.Context, tx pgx.Tx) error { return tx.Rollback(ctx) }}
}
