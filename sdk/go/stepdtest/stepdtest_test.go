package stepdtest_test

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"

	"stepd.invalid/stepd"
	"stepd.invalid/stepd/stepdtest"
)

type mail struct {
	To string `json:"$to"`
}

var send = stepd.NewStep[mail, stepd.None]("mail.send")

func TestATestCallKeepsItsEffects(t *testing.T) {
	ctx, _ := stepdtest.Context(t)
	call := stepd.CallOf(ctx)
	call.Log.Info("this line goes to the test")
	call.Stream(1)
	_, err := call.Files()
	var page int
	err = errors.Join(err, call.Submit(send.Job(mail{"ada"})), call.Heartbeat(stepd.Beat{Checkpoint: 1}),
		call.SaveWithJobs(ctx, 2, map[string]stepd.Job{"bob": send.Job(mail{"bob"})}), call.Checkpoint(&page))

	effects := call.Effects()
	if sent := stepdtest.Enqueued(t, effects.Jobs, send); err != nil || page != 2 ||
		!slices.Equal(sent, []mail{{"ada"}}) || len(effects.SavedJobs) != 1 || len(effects.Chunks) != 1 {
		t.Fatal(err, page, effects)
	}
}

func TestARecorderShowsWhatAClientAndAnOutboxHaveEnqueued(t *testing.T) {
	ctx, r := t.Context(), stepdtest.NewRecorder(t)
	send.Submit(ctx, r.Client, mail{"ada"}, stepd.WithKey("a"))
	again, _ := send.Submit(ctx, r.Client, mail{"ada"}, stepd.WithKey("a"))
	r.Client.SubmitMany(ctx, []stepd.Job{send.Job(mail{"bob"}), send.Job(mail{"cy"})})
	stepd.Outbox(r.Tx).Submit(ctx, send.Job(mail{"ada"}, stepd.WithKey("a")))
	stepd.Outbox(r.Tx).Submit(ctx, stepd.NewJob(send.With(mail{"di"}), send.With(mail{"ed"})))
	message := stepd.Message{Type: "mail.sent", Body: mail{"ada"}, Correlation: "it's 7"}
	r.Client.Publish(ctx, message)
	stepd.Outbox(r.Tx).Publish(ctx, message)

	sent := stepdtest.Enqueued(t, r.Jobs(), send)
	if !again.Existing || !slices.Equal(sent, []mail{{"ada"}, {"bob"}, {"cy"}, {"di"}, {"ed"}}) || len(r.Messages()) != 2 {
		t.Fatal(again, sent, r.Messages())
	}
	for _, got := range r.Messages() {
		if got.Type != "mail.sent" || got.Correlation != "it's 7" || string(got.Body.(json.RawMessage)) != `{"$to":"ada"}` {
			t.Error(got)
		}
	}
	if _, err := again.Wait(ctx); !errors.Is(err, stepd.ErrRefused) {
		t.Error(err)
	}
}
