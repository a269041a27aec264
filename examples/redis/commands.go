package main

// command describes a command that a group's state machine executes.
type command struct {
	run               func(*execution)
	arity             int // of arguments with the name; if negative, at least that many
	first, last, step int // which arguments are keys, as in Redis's COMMAND; all 0 if none is
	flags             flags
}

type flags uint8

const (
	writes flags = 1 << iota
	// spreads means that the keys may be in several groups: each gets its part, and the answers are
	// joined. If the command has no keys, it is for all groups.
	spreads
)

// commands are those that go to the groups. The others, which are about the connection or the node,
// are in control.go.
var commands = map[string]*command{
	"get":         {getString, 2, 1, 1, 1, 0},
	"set":         {setString, -3, 1, 1, 1, writes},
	"getdel":      {getDel, 2, 1, 1, 1, writes},
	"getex":       {getEx, -2, 1, 1, 1, writes},
	"getset":      {getSet, 3, 1, 1, 1, writes},
	"setex":       {setEx, 4, 1, 1, 1, writes},
	"psetex":      {setEx, 4, 1, 1, 1, writes},
	"setnx":       {setNX, 3, 1, 1, 1, writes},
	"append":      {appendString, 3, 1, 1, 1, writes},
	"strlen":      {strLen, 2, 1, 1, 1, 0},
	"getrange":    {getRange, 4, 1, 1, 1, 0},
	"substr":      {getRange, 4, 1, 1, 1, 0},
	"setrange":    {setRange, 4, 1, 1, 1, writes},
	"mget":        {mget, -2, 1, -1, 1, spreads},
	"mset":        {mset, -3, 1, -1, 2, writes | spreads},
	"msetnx":      {mset, -3, 1, -1, 2, writes},
	"incr":        {incr, 2, 1, 1, 1, writes},
	"decr":        {incr, 2, 1, 1, 1, writes},
	"incrby":      {incr, 3, 1, 1, 1, writes},
	"decrby":      {incr, 3, 1, 1, 1, writes},
	"incrbyfloat": {incrByFloat, 3, 1, 1, 1, writes},

	"del":         {del, -2, 1, -1, 1, writes | spreads},
	"unlink":      {del, -2, 1, -1, 1, writes | spreads},
	"exists":      {exists, -2, 1, -1, 1, spreads},
	"touch":       {exists, -2, 1, -1, 1, spreads},
	"type":        {typeName, 2, 1, 1, 1, 0},
	"expire":      {expire, -3, 1, 1, 1, writes},
	"pexpire":     {expire, -3, 1, 1, 1, writes},
	"expireat":    {expire, -3, 1, 1, 1, writes},
	"pexpireat":   {expire, -3, 1, 1, 1, writes},
	"ttl":         {ttl, 2, 1, 1, 1, 0},
	"pttl":        {ttl, 2, 1, 1, 1, 0},
	"expiretime":  {ttl, 2, 1, 1, 1, 0},
	"pexpiretime": {ttl, 2, 1, 1, 1, 0},
	"persist":     {persist, 2, 1, 1, 1, writes},
	"rename":      {rename, 3, 1, 2, 1, writes},
	"renamenx":    {rename, 3, 1, 2, 1, writes},
	"keys":        {keysLike, 2, 0, 0, 0, spreads},
	"scan":        {scan, -2, 0, 0, 0, 0},
	"dbsize":      {dbSize, 1, 0, 0, 0, spreads},
	"randomkey":   {randomKey, 1, 0, 0, 0, spreads},
	"flushall":    {flush, -1, 0, 0, 0, writes | spreads},
	"flushdb":     {flush, -1, 0, 0, 0, writes | spreads},

	"hset":         {hset, -4, 1, 1, 1, writes},
	"hmset":        {hset, -4, 1, 1, 1, writes},
	"hsetnx":       {hsetNX, 4, 1, 1, 1, writes},
	"hget":         {hget, 3, 1, 1, 1, 0},
	"hmget":        {hmget, -3, 1, 1, 1, 0},
	"hgetall":      {hgetAll, 2, 1, 1, 1, 0},
	"hkeys":        {hgetAll, 2, 1, 1, 1, 0},
	"hvals":        {hgetAll, 2, 1, 1, 1, 0},
	"hdel":         {hdel, -3, 1, 1, 1, writes},
	"hlen":         {hlen, 2, 1, 1, 1, 0},
	"hexists":      {hexists, 3, 1, 1, 1, 0},
	"hstrlen":      {hstrlen, 3, 1, 1, 1, 0},
	"hincrby":      {hincrBy, 4, 1, 1, 1, writes},
	"hincrbyfloat": {hincrByFloat, 4, 1, 1, 1, writes},
	"hrandfield":   {hrandField, -2, 1, 1, 1, 0},
	"hscan":        {hscan, -3, 1, 1, 1, 0},

	"lpush":     {push, -3, 1, 1, 1, writes},
	"rpush":     {push, -3, 1, 1, 1, writes},
	"lpushx":    {push, -3, 1, 1, 1, writes},
	"rpushx":    {push, -3, 1, 1, 1, writes},
	"lpop":      {pop, -2, 1, 1, 1, writes},
	"rpop":      {pop, -2, 1, 1, 1, writes},
	"lmove":     {lmove, 5, 1, 2, 1, writes},
	"rpoplpush": {lmove, 3, 1, 2, 1, writes},
	"llen":      {llen, 2, 1, 1, 1, 0},
	"lindex":    {lindex, 3, 1, 1, 1, 0},
	"lrange":    {lrange, 4, 1, 1, 1, 0},
	"lset":      {lset, 4, 1, 1, 1, writes},
	"ltrim":     {ltrim, 4, 1, 1, 1, writes},
	"lrem":      {lrem, 4, 1, 1, 1, writes},
	"linsert":   {linsert, 5, 1, 1, 1, writes},

	"sadd":        {sadd, -3, 1, 1, 1, writes},
	"srem":        {srem, -3, 1, 1, 1, writes},
	"sismember":   {sisMember, 3, 1, 1, 1, 0},
	"smismember":  {smisMember, -3, 1, 1, 1, 0},
	"smembers":    {smembers, 2, 1, 1, 1, 0},
	"scard":       {scard, 2, 1, 1, 1, 0},
	"sinter":      {combine, -2, 1, -1, 1, 0},
	"sunion":      {combine, -2, 1, -1, 1, 0},
	"sdiff":       {combine, -2, 1, -1, 1, 0},
	"sinterstore": {combine, -3, 1, -1, 1, writes},
	"sunionstore": {combine, -3, 1, -1, 1, writes},
	"sdiffstore":  {combine, -3, 1, -1, 1, writes},
	"smove":       {smove, 4, 1, 2, 1, writes},
	"spop":        {spop, -2, 1, 1, 1, writes},
	"srandmember": {srandMember, -2, 1, 1, 1, 0},
	"sscan":       {sscan, -3, 1, 1, 1, 0},

	"zadd":             {zadd, -4, 1, 1, 1, writes},
	"zincrby":          {zadd, 4, 1, 1, 1, writes},
	"zrem":             {zrem, -3, 1, 1, 1, writes},
	"zcard":            {zcard, 2, 1, 1, 1, 0},
	"zscore":           {zscore, 3, 1, 1, 1, 0},
	"zmscore":          {zmscore, -3, 1, 1, 1, 0},
	"zrank":            {zrank, 3, 1, 1, 1, 0},
	"zrevrank":         {zrank, 3, 1, 1, 1, 0},
	"zcount":           {zcount, 4, 1, 1, 1, 0},
	"zrange":           {zrange, -4, 1, 1, 1, 0},
	"zrevrange":        {zrange, -4, 1, 1, 1, 0},
	"zrangebyscore":    {zrange, -4, 1, 1, 1, 0},
	"zrevrangebyscore": {zrange, -4, 1, 1, 1, 0},
	"zpopmin":          {zpop, -2, 1, 1, 1, writes},
	"zpopmax":          {zpop, -2, 1, 1, 1, writes},
	"zremrangebyrank":  {zremRange, 4, 1, 1, 1, writes},
	"zremrangebyscore": {zremRange, 4, 1, 1, 1, writes},
	"zscan":            {zscan, -3, 1, 1, 1, 0},

	"echo": {func(e *execution) { e.bulk(e.args[1]) }, 2, 0, 0, 0, 0},
	"ping": {ping, -1, 0, 0, 0, 0},
	"time": {clockTime, 1, 0, 0, 0, 0},
}

// accepts reports whether a command can have that many arguments.
func accepts(arity, arguments int) bool {
	return arguments == arity || arity < 0 && arguments >= -arity
}

func wrongNumber(name string) string {
	return "ERR wrong number of arguments for '" + name + "' command"
}

// keys returns the positions of the keys in a call.
func (c *command) keys(args []string) (positions []int) {
	last := c.last
	if last < 0 {
		last += len(args)
	}
	for i := c.first; c.step > 0 && i <= last; i += c.step {
		positions = append(positions, i)
	}
	return positions
}

func ping(e *execution) {
	switch len(e.args) {
	case 1:
		e.status("PONG")
	case 2:
		e.bulk(e.args[1])
	default:
		e.fail(wrongNumber("ping"))
	}
}

func clockTime(e *execution) {
	e.array(2)
	e.bulk(itoa(e.now / 1000))
	e.bulk(itoa(e.now % 1000 * 1000))
}

// shown returns the beginning of a client's text, for an error.
func shown(text string) string { return text[:min(len(text), 128)] }
