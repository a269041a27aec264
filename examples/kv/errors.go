package main

import "errors"

// errBadRequest is wrapped by errors for invalid requests. The status is 400.
var errBadRequest = errors.New("bad request")

// errNoSuchKey means that a key has no value. The status is 404.
var errNoSuchKey = errors.New("no such key")

// errNotRead is wrapped if a node can't make sure that it is up to date. The status is 503: another
// node may be able to answer.
var errNotRead = errors.New("nothing was read")

// errNoAnswer is wrapped if a client's time is up. The request may or may not have taken effect.
var errNoAnswer = errors.New("no node could complete the request")
