package jsclient

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"
)

// A batch is JetStream's fast batch publish, in the mode that fails at a gap: the server stores the messages
// in order, stops at the first that is missing or refused, and acknowledges them together. Plain pipelined
// publishes could store a message after a lost one. The batch's fields are in the reply subjects, which end in
//
//	<batch id>.<messages per progress report>.fail.<number in the batch>.<operation>.$FI
const (
	batchMode   = ".500.fail."
	batchStart  = ".0.$FI"
	batchAppend = ".1.$FI"
	batchCommit = ".2.$FI"
)

// StoreBatch publishes two or more bodies on a subject, as one request. After an error, any number of them may
// be stored, but none without all before it.
func (r *Requester) StoreBatch(subj string, bodies [][]byte, done func(error)) {
	r.submit(queuedRequest{m: &nats.Msg{Subject: subj}, batch: bodies, done: func(response *nats.Msg, err error) {
		if err == nil {
			err = checkBatchReply(response.Data, len(bodies))
		}
		done(err)
	}})
}

// checkBatchReply returns an error unless a response acknowledges a whole batch.
func checkBatchReply(data []byte, count int) error {
	var r struct {
		Error *APIError `json:"error"`
		Count int       `json:"count"`
	}
	switch err := json.Unmarshal(data, &r); {
	case err == nil && r.Error != nil:
		return r.Error
	case err != nil || r.Count != count:
		return fmt.Errorf("response %q does not acknowledge a batch of %d", data, count)
	}
	return nil
}

// publishBatch publishes bodies on m's subject, with reply subjects below m's. Those contain the connection's
// inbox and the request's id, and so give the batch a unique id.
func (r *requests) publishBatch(m *nats.Msg, bodies [][]byte) error {
	_, unique, _ := strings.Cut(m.Reply, ".")
	head := m.Reply + "." + strings.ReplaceAll(unique, ".", "-") + batchMode
	for i, body := range bodies {
		operation := batchAppend
		switch i {
		case 0:
			operation = batchStart
		case len(bodies) - 1:
			operation = batchCommit
		}
		if err := r.nc.PublishRequest(m.Subject, head+strconv.Itoa(i+1)+operation, body); err != nil {
			return err
		}
	}
	return nil
}

// isBatchProgress reports whether a response to a batch is a progress report, which the final one follows.
func isBatchProgress(data []byte) bool { return bytes.HasPrefix(data, []byte(`{"type":"ack"`)) }
