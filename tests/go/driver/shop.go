package main

import (
	"database/sql"
	"errors"
	"net/url"
	"strings"
	"sync"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/mattn/go-sqlite3"

	"stepd.invalid/stepd"
	"stepd.invalid/stepd/stepdpgx"
)

var current interface{ run(command) (any, error) } = shop[*sql.Tx]{}

// open makes a pool of one connection, so a scenario hangs if the client does not give it back.
func open(driver, address string) error {
	kind, separator := stepd.Postgres, "?"
	if strings.Contains(address, "?") {
		separator = "&"
	}
	switch driver {
	case "pgx":
		pool, err := pgxpool.New(ctx, address+separator+"sslmode=disable&pool_max_conns=1")
		current = shop[pgx.Tx]{stepdpgx.Database(pool, "")}
		return err
	case "pgx stdlib":
		driver, address = "pgx", address+separator+"sslmode=disable"
	case "go-sqlite3":
		kind, driver, address = stepd.SQLite, "sqlite3", address+"?_busy_timeout=60000&_sync=FULL"
	case "go-sqlite3 unsafe":
		kind, driver, address = stepd.SQLite, "sqlite3", address+"?_sync=OFF"
	case "mysql":
		parts, err := url.Parse(address)
		if err != nil {
			return err
		}
		password, _ := parts.User.Password()
		kind, address = stepd.MariaDB, parts.User.Username()+":"+password+"@tcp("+parts.Host+")"+parts.Path
	}
	db, err := sql.Open(driver, address)
	if err == nil {
		db.SetMaxOpenConns(1)
		current = shop[*sql.Tx]{stepd.SQLDatabase(db, kind, "")}
	}
	return err
}

type shop[T any] struct{ db stepd.Database[T] }

func (s shop[T]) run(c command) (any, error) {
	s.db.Name = c.Name
	switch c.Do {
	case "simple":
		done, err := stepd.Transact(ctx, client, s.db, c.job(), func(tx T) (any, error) { return s.insertOrder(tx, c) })
		return object{"job": done.Job, "repeated": done.Repeated, "confirmed": done.Confirmed}, err
	case "manual":
		return s.manual(c)
	case "outbox":
		return nil, s.inTransaction(c, func(tx T) error {
			outbox := stepd.Outbox(s.db.Tx(tx))
			_, err := outbox.Submit(ctx, c.job())
			if err == nil {
				_, err = outbox.Publish(ctx, stepd.Message{Type: "shop.ordered", Body: c.Output, Correlation: c.Cart})
			}
			if err == nil {
				_, err = s.insertOrder(tx, c)
			}
			return err
		})
	case "once": // The command is a call of the step with this key, in the phase Type.
		var isDue bool
		call := &stepd.Call{Phase: stepd.Phase(c.Type), ExecuteKey: c.Key, Job: "job"}
		return &isDue, s.inTransaction(c, func(tx T) (err error) {
			if isDue, err = call.Once(ctx, s.db.Tx(tx)); isDue {
				_, err = s.insertOrder(tx, c)
			}
			return err
		})
	case "together":
		results, failures := make([]string, len(c.Orders)), make([]error, len(c.Orders))
		var runs sync.WaitGroup
		for at, order := range c.Orders {
			runs.Go(func() { _, failures[at] = s.run(order); results[at] = "fulfilled" })
		}
		runs.Wait()
		return results, errors.Join(failures...)
	}
	panic("unknown command " + c.Do)
}

func (s shop[T]) insertOrder(tx T, c command) (any, error) {
	c.pauseAt("row")
	if _, err := s.db.Tx(tx)(ctx, "INSERT INTO orders VALUES ('"+c.Cart+"')"); err != nil {
		return nil, err
	}
	c.pauseAt("order")
	if strings.HasPrefix(c.Then, "commit") {
		if err := s.db.Commit(ctx, tx); err != nil {
			return nil, err
		}
		c.pauseAt("own commit")
	}
	if strings.HasSuffix(c.Then, "fail") {
		return nil, errDeclined
	}
	return c.Output, nil
}

func (s shop[T]) inTransaction(c command, write func(T) error) error {
	tx, err := s.db.Begin(ctx)
	if err != nil {
		return err
	}
	defer s.db.Rollback(ctx, tx)
	if err := write(tx); err != nil {
		return err
	}
	c.pauseAt("written")
	if !c.Lost {
		err = s.db.Commit(ctx, tx)
	}
	c.pauseAt("committed")
	return err
}

func (s shop[T]) manual(c command) (any, error) {
	start, err := client.Prepare(ctx, c.Name, c.job())
	if err != nil {
		return nil, err
	} else if start.Committed {
		return object{"job": start.ID, "repeated": true}, nil
	}
	c.pauseAt("prepared")
	err = s.inTransaction(c, func(tx T) error {
		var output any = c.Output
		if c.RowFirst {
			output = nil
		}
		err := start.WriteRow(ctx, s.db.Tx(tx), output)
		if err == nil {
			output, err = s.insertOrder(tx, c)
		}
		if err == nil && c.RowFirst {
			err = start.WriteOutput(ctx, s.db.Tx(tx), output)
		}
		return err
	})
	return object{"job": start.ID, "repeated": false, "confirmed": err == nil && start.Submit(ctx)}, err
}
