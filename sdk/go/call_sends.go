package stepd

import (
	"context"
	"encoding/json"

	"stepd.invalid/stepd/internal/link"
	"stepd.invalid/stepd/internal/values"
)

// This limit leaves room in a frame for named jobs and a checkpoint.
const pendingBytesMax = 14 << 20

// A checkpoint closes a batch of the jobs and messages before it. pendingSends has the batches that
// stepd has not confirmed.
type pendingSends struct {
	batches            []json.RawMessage
	bytes, sent        int
	isSaving, isWanted bool // A goroutine saves heartbeats, and has another one to save.
}

func (p *pendingSends) close(effects *Effects) error {
	count := len(effects.Jobs) + len(effects.Messages)
	if count == 0 {
		return nil
	}
	batch, err := values.Encode(struct {
		After    int               `json:"after"`
		Jobs     []json.RawMessage `json:"jobs,omitzero"`
		Messages []json.RawMessage `json:"messages,omitzero"`
	}{p.sent, effects.Jobs, effects.Messages})
	if err != nil {
		return err
	} else if p.bytes+len(batch) > pendingBytesMax {
		return Fail("bad_output", "the jobs and messages that are not saved yet exceed 14 MiB: "+
			"use Call.Save more often")
	}
	p.batches, p.bytes, p.sent = append(p.batches, batch), p.bytes+len(batch), p.sent+count
	effects.Jobs, effects.Messages = nil, nil
	return nil
}

// ask saves the checkpoint in the fields with the pending sends, and reports whether they are on
// disk. The caller holds c.saving.
func (c *Call) ask(ctx context.Context, fields link.Fields) bool {
	c.mu.Lock()
	batches := c.sends.batches
	c.mu.Unlock()
	return c.askWith(ctx, fields, batches)
}

func (c *Call) askWith(ctx context.Context, fields link.Fields, batches []json.RawMessage) bool {
	if len(batches) > 0 {
		fields["pending"] = batches
	}
	var answer struct{ Saved bool }
	if values.Decode(c.link.Ask(ctx, fields), &answer) != nil || !answer.Saved {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sends.batches = c.sends.batches[len(batches):]
	for _, batch := range batches {
		c.sends.bytes -= len(batch)
	}
	return true
}

// saveInBackground has the last checkpoint saved if a beat cannot carry it, and reports whether so.
// A beat gets no confirmation, which jobs and messages need.
func (c *Call) saveInBackground() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.sends.batches) == 0 && !c.sends.isSaving {
		return false
	}
	c.sends.isWanted = true
	if !c.sends.isSaving {
		c.sends.isSaving = true
		go func() {
			for c.saveWanted() {
			}
		}()
	}
	return true
}

// saveWanted reports whether there was a checkpoint to save.
func (c *Call) saveWanted() bool {
	c.saving.Lock()
	defer c.saving.Unlock()
	c.mu.Lock()
	isWanted := c.sends.isWanted && c.isUnsaved
	c.sends.isSaving, c.sends.isWanted = isWanted, false
	fields, batches := link.Fields{"checkpoint": c.effects.Checkpoint}, c.sends.batches
	c.mu.Unlock()
	if isWanted {
		c.askWith(context.Background(), fields, batches)
	}
	return isWanted
}
