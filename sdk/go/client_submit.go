package stepd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"stepd.invalid/stepd/api"
	"stepd.invalid/stepd/internal/values"
)

const (
	batchJobsMax  = 1000
	batchBytesMax = 512 << 10 // By default, nginx refuses a request of more than 1 MiB.
)

// Submitted names a job that is on disk.
type Submitted struct {
	ID  string `json:"id"`
	Key string `json:"key"`
	// Existing reports that the key had named this job before.
	Existing bool         `json:"existing"`
	Warnings []api.Remark `json:"warnings"`
	// Err is why [Client.SubmitMany] could not submit this job.
	Err error `json:"-"`
}

// submitRequest gives the job a key, so that a repeated request makes no second job. The form of a
// generated key lets stepd forget it with the job.
func submitRequest(job Job) (request, error) {
	fields := job.fields()
	if fields["key"] == nil && fields["idempotency"] != nil {
		return request{}, newError(ErrRefused, "key_needed", "a job with idempotency needs a key of your own")
	} else if fields["key"] == nil {
		fields["key"] = "auto~" + strings.ReplaceAll(newID(), "-", "")
	}
	text, err := encodeJob(fields, false)
	r := post("/v1/jobs", fmt.Sprint(fields["key"]), encoded(text))
	r.isTyped = job.isTyped()
	return r, err
}

// Submit returns once the job is on disk. If the context ends after the request was sent, the
// error is [ErrUnsure], and has the key with which to submit the job again.
func (c *Client) Submit(ctx context.Context, job Job) (Submitted, error) {
	r, err := submitRequest(job)
	if err != nil {
		return Submitted{}, err
	}
	return c.submit(ctx, r)
}

func (c *Client) submit(ctx context.Context, r request) (submitted Submitted, err error) {
	err = c.call(ctx, r, &submitted)
	submitted.Key = r.key
	return submitted, err
}

// Run submits the job, and returns it once it has settled, also if it has not succeeded.
func (c *Client) Run(ctx context.Context, job Job) (*api.Job, error) {
	r, err := submitRequest(job)
	if err != nil {
		return nil, err
	}
	if job.More["on_settled"] != "rerun_unsuccessful" { // A repeated wait could start another rerun.
		r.hold = holdWithin(ctx, time.Second)
	}
	r.path += fmt.Sprintf("?wait=%dms", r.hold.Milliseconds())
	var found struct {
		api.Job
		Warnings []api.Remark
	}
	if err := c.call(ctx, r, &found); err != nil {
		return nil, err
	} else if !found.SettledAt.IsZero() {
		return &found.Job, nil
	}
	c.warnOfUnknownTypes(found.ID, found.Warnings)
	return c.Wait(ctx, found.ID)
}

// holdWithin returns how long stepd may delay a response that must arrive before the deadline.
func holdWithin(ctx context.Context, longest time.Duration) time.Duration {
	if deadline, has := ctx.Deadline(); has {
		return max(min(longest, time.Until(deadline)/2), 0)
	}
	return longest
}

var quotedStepType = regexp.MustCompile(`step type "([^"]+)"`)

// warnOfUnknownTypes says why a job may wait for ever. It first lets a starting worker connect.
func (c *Client) warnOfUnknownTypes(id string, warnings []api.Remark) {
	for _, warning := range warnings {
		found := quotedStepType.FindStringSubmatch(warning.Message)
		if warning.Code != "unknown_step_type" || found == nil {
			continue
		}
		time.AfterFunc(3*time.Second, func() {
			r := request{method: http.MethodGet, path: "/v1/step-types/" + found[1], timeout: time.Second}
			if errors.Is(c.call(context.Background(), r, nil), ErrNotFound) {
				c.config.Logger.Warn(fmt.Sprintf("stepd: job %s: %s; check the spelling", id, warning.Message))
			}
		})
	}
}

// SubmitMany submits the jobs in portions, and returns an answer for each, in order. A job that
// stepd refuses does not stop the others; any other failure does. The error is that failure, or
// else the first refusal.
func (c *Client) SubmitMany(ctx context.Context, jobs []Job) ([]Submitted, error) {
	answers := make([]Submitted, len(jobs))
	var portion []batchJob
	var failure error
	size := 0
	for at, job := range jobs {
		r, err := submitRequest(job)
		line, _ := r.body.(encoded)
		if len(portion) == batchJobsMax || (size > 0 && size+len(line) > batchBytesMax) ||
			(size > 0 && portion[0].isTyped != r.isTyped) {
			failure, portion, size = c.submitPortion(ctx, portion), nil, 0
		}
		if err == nil && failure != nil {
			err = newError(ErrUnreachable, "not_sent", "the job was not sent after this failure: %v", failure)
		}
		if answers[at] = (Submitted{Key: r.key, Err: err}); err == nil {
			portion, size = append(portion, batchJob{r, line, &answers[at]}), size+len(line)
		}
	}
	if len(portion) > 0 {
		failure = c.submitPortion(ctx, portion)
	}
	for _, answer := range answers {
		failure = cmp.Or(failure, answer.Err)
	}
	return answers, failure
}

type batchJob struct {
	request
	line   []byte
	answer *Submitted
}

// submitPortion fills in the answers, and returns a failure that further jobs would meet too.
func (c *Client) submitPortion(ctx context.Context, portion []batchJob) (failure error) {
	var body jsonLines
	for _, job := range portion {
		body = append(append(body, job.line...), '\n')
	}
	r := post("/v1/jobs:batch", portion[0].key, body)
	r.isTyped = portion[0].isTyped
	text, failure := c.exchange(ctx, r)
	lines := bytes.Split(bytes.TrimSpace(text), []byte("\n"))
	wasAnswered := failure == nil
	for at, job := range portion {
		// If stepd stops reading a batch, its last answer stands for all further jobs.
		err := failure
		if wasAnswered {
			err = c.batchAnswer(lines[min(at, len(lines)-1)], job.answer)
		}
		if own, isOwn := errors.AsType[*Error](err); isOwn && own.Code == "unsure" {
			err = unsure(&Error{Message: "stepd has not confirmed the job", cause: own.cause}, job.key)
		}
		if job.answer.Err = err; failure != nil || !isFailure(err) {
			continue
		}
		// A single submit outlasts a restart or a full quota.
		if *job.answer, failure = c.submit(ctx, job.request); failure != nil && errors.Is(err, ErrUnsure) {
			failure = err
		}
		if job.answer.Err = failure; !isFailure(failure) {
			failure = nil
		}
	}
	return failure
}

func isFailure(err error) bool {
	return err != nil && !errors.Is(err, ErrRefused) && !errors.Is(err, ErrKeyTaken)
}

func (c *Client) batchAnswer(line []byte, answer *Submitted) error {
	var head struct {
		Status   int
		Existing *bool
	}
	if err := c.decode(line, &head); err != nil {
		return err
	} else if head.Existing == nil {
		return errorIn(head.Status, line, "")
	}
	return c.decode(line, answer)
}

// A JobHandle is a submitted job whose output has the type R.
type JobHandle[R any] struct {
	Submitted
	client *Client
}

// Submit submits [Step.Job], also while no worker is connected; see [Client.Submit].
func (s Step[A, R]) Submit(ctx context.Context, client *Client, args A, options ...JobOption) (JobHandle[R], error) {
	submitted, err := client.Submit(ctx, s.Job(args, options...))
	return JobHandle[R]{submitted, client}, err
}

// Wait returns the job's output once it has settled, or a [JobError] if it has not succeeded.
func (h JobHandle[R]) Wait(ctx context.Context) (output R, err error) {
	h.client.warnOfUnknownTypes(h.ID, h.Warnings)
	job, err := h.client.Wait(ctx, h.ID)
	if err != nil {
		return output, err
	} else if job.State != "succeeded" {
		return output, &JobError{job}
	}
	if err := values.Decode(job.Output, &output); err != nil && !isNone[R]() {
		return output, fmt.Errorf("cannot read the output of job %s: %w", h.ID, err)
	}
	return output, nil
}

// A JobError is a job that has settled without success.
type JobError struct{ Job *api.Job }

// Code returns the code of the error that has ended the job, such as that of [Refuse], or "".
func (e *JobError) Code() string { return cmp.Or(e.Job.Error, &api.JobError{}).Code }

// Error names the job, its state and the cause.
func (e *JobError) Error() string {
	cause := e.Job.Reason
	if own := e.Job.Error; own != nil {
		cause = own.Code + ": " + own.Message
	}
	return fmt.Sprintf("job %s has ended as %s: %s", e.Job.ID, e.Job.State, cause)
}
