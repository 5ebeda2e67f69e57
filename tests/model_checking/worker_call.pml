/* One call on a worker, two hosts and one store (N1 to N4, N6, U6, U12, U15 to U17).
 *
 * Each `::` of the process at the end is one indivisible act. The worker may talk to any host or to
 * none between two acts, which covers every address and every broken connection. Hosts may stop,
 * crash and lose the database any number of times.
 *
 * Time is abstract, and passes in ticks. Every timer counts down, so time needs no bound.
 */

#define SESSION_LEASE 2
#define CALL_LEASE 4
#define NOBODY 2
#define DEAD_HOST 3 /* The holder has been killed, and is not buried yet. */

mtype:bug = {
  nothing, waits_session_lease, pongs_after_stop, pongs_without_lease, keeps_old_timer,
  releases_adopted_call, detaches_with_old_wait, acknowledges_at_receipt, undoes_detached_call
};
#ifndef BUG
#define BUG nothing
#endif
#define planted(bug) (BUG == bug)

/* These are always false, and pan prints the name of the one in a failed assertion. */
bool A8, C3, U16, sighted;
#define promise(rule, what) assert((what) || rule)

/* A search with SIGHT fails when an adopted call's result is received for the second time, after
 * its job has been released in between. This shows that the model has such long stories. */
#ifndef SIGHT
#define SIGHT false
#endif
mtype:story = { begun, was_adopted, was_received, was_released };
mtype:story story = begun;
#define note(before, after) story = (SIGHT && story == before -> after : story)

/* A `lapsed` host is frozen or has no database, and its own lease has ended (N4). */
mtype:life = { down, serving, stopping, lapsed, buried };

/* This is what a host's engine knows of the call. A `handed_over` call is adopted by the engine,
 * but has no session yet. The last two are outcomes that are not on disk yet. */
mtype:track = { unknown, detached, handed_over, attached, received, given_up };

typedef Host {
  mtype:life life;
  mtype:track track;
  bool has_session;
  bool has_result; /* The session has brought it. */
  bool is_wanted;
  byte wait;       /* A detached call is lost when this reaches zero. */
  byte silence;    /* A session's call is lost when this reaches zero. */
  byte old_timer   /* This is the timer of the job's last stay plus one, or zero. */
};
Host host[2];
#define me host[h]

mtype:record = { open, succeeded, lost };
mtype:record record = open;
bool is_cancelled;
byte holder;

bool is_running = true;
bool is_kept = true;              /* The worker still names the call, or its result. */
byte life_left = CALL_LEASE - 1;  /* The worker kills the call when this reaches zero (U15). */

#define has_database(h) (host[h].life == serving || host[h].life == stopping)
#define can_write(h) (holder == h && has_database(h))
#define count_down(timer) timer = (timer > 0 -> timer - 1 : 0)

inline forget_job(h) {
  me.track = unknown;
  me.is_wanted = false;
  me.wait = 0
}

inline end_session(h) {
  me.has_session = false;
  me.has_result = false;
  me.silence = 0
}

inline end_process(h) {
  forget_job(h);
  end_session(h);
  me.old_timer = 0;
  me.life = down
}

/* A claim, a verb and a worker's `hello` all take the job in this way (inherit_calls). */
inline take_job(h) {
  holder = h;
  if
  :: record == open ->
    me.track = detached;
    me.wait = (planted(waits_session_lease) -> SESSION_LEASE : CALL_LEASE)
  :: else
  fi
}

/* The worker may have had a pong until now, so the call's whole lease begins again. */
inline detach(h) {
  me.track = detached;
  me.wait = (planted(detaches_with_old_wait) -> me.wait : CALL_LEASE)
}

inline renew(h) {
  me.silence = CALL_LEASE;
  life_left = (is_running -> CALL_LEASE - 1 : 0)
}

inline pass_time(h) {
  count_down(me.wait);
  count_down(me.silence);
  me.old_timer = (me.old_timer > 1 -> me.old_timer - 1 : me.old_timer)
}

inline worker_meets_host(h) {
  if
  :: is_kept && me.has_session && (has_database(h) || planted(pongs_without_lease)) ->
    printf("host %d answers a ping\n", h);
    renew(h);
    if
    :: me.has_result && (me.track == unknown || planted(acknowledges_at_receipt)) ->
      is_kept = false;
      promise(U16, record == succeeded)
    :: else
    fi
  :: is_kept && !is_running && me.has_session && me.track == attached ->
    printf("host %d receives the result\n", h);
    promise(sighted, story != was_released);
    note(was_adopted, was_received);
    me.track = received;
    me.has_result = true
  :: is_kept && !me.has_session && me.life == serving && me.track != handed_over ->
    printf("host %d is told of the call\n", h);
    if
    :: holder == NOBODY -> take_job(h)
    :: else
    fi;
    if
    :: me.track == detached -> me.track = handed_over
    :: holder == 1 - h && record == open ->
      host[1 - h].is_wanted = host[1 - h].track != unknown
    :: holder == DEAD_HOST && record == open
    :: else -> is_kept = false /* The call may ignore its stop until its lease ends. */
    fi
  :: me.track == handed_over && me.life == serving && is_kept ->
    printf("host %d adopts the call\n", h);
    note(begun, was_adopted);
    me.track = attached;
    me.has_session = true;
    me.is_wanted = false;
    me.wait = (planted(detaches_with_old_wait) -> me.wait : 0);
    renew(h)
  :: me.track == handed_over ->
    printf("host %d fails to adopt the call\n", h);
    detach(h)
  :: me.track == attached && me.is_wanted && me.silence <= CALL_LEASE - SESSION_LEASE / 2 ->
    printf("host %d detaches the call of its silent session\n", h);
    end_session(h);
    detach(h)
  fi
}

inline engine_acts(h) {
  if
  :: holder == NOBODY && me.life == serving ->
    printf("host %d claims the job\n", h);
    take_job(h)
  :: can_write(h) && me.is_wanted &&
     (me.track == detached || (planted(releases_adopted_call) && me.track == attached)) ->
    printf("host %d releases the job\n", h);
    note(was_received, was_released);
    me.old_timer = (planted(keeps_old_timer) -> me.wait + 1 : 0);
    forget_job(h);
    holder = NOBODY
  :: me.track == detached && (me.wait == 0 || me.old_timer == 1) ->
    printf("host %d ends its wait for the detached call\n", h);
    me.track = given_up
  :: me.track == attached && me.silence == 0 ->
    printf("host %d ends the silent session\n", h);
    end_session(h);
    me.track = given_up
  :: can_write(h) && (me.track == received || me.track == given_up) ->
    printf("host %d records the outcome\n", h);
    record = (me.track == received -> succeeded : lost);
    forget_job(h)
  :: can_write(h) && !is_cancelled ->
    printf("host %d records a cancel\n", h);
    is_cancelled = true
  :: can_write(h) && !is_cancelled && record == lost ->
    printf("host %d repeats the call\n", h);
    promise(A8, !is_running)
  :: can_write(h) && is_cancelled &&
     (record != open || (planted(undoes_detached_call) && me.track == detached)) ->
    printf("host %d undoes the call\n", h);
    promise(C3, !is_running)
  fi
}

inline host_changes(h) {
  if
  :: me.life == down ->
    printf("host %d starts\n", h);
    me.life = serving
  :: me.life == serving && me.track != received ->
    printf("host %d begins to stop\n", h);
    me.life = stopping;
    if
    :: me.track == attached -> detach(h)
    :: else
    fi;
    if
    :: planted(pongs_after_stop)
    :: else -> end_session(h)
    fi
  :: me.life == stopping ->
    printf("host %d leaves\n", h);
    holder = (holder == h -> NOBODY : holder);
    end_process(h)
  :: me.life != down ->
    printf("host %d is killed\n", h);
    holder = (holder == h -> DEAD_HOST : holder);
    end_process(h)
  :: me.life == serving ->
    printf("host %d loses its lease\n", h);
    me.life = lapsed
  :: me.life == lapsed ->
    printf("host %d regains its lease\n", h);
    me.life = serving
  :: has_database(h) && holder == DEAD_HOST ->
    printf("host %d buries the dead holder\n", h);
    holder = NOBODY
  :: has_database(h) && host[1 - h].life == lapsed ->
    printf("host %d buries the other host\n", h);
    host[1 - h].life = buried;
    holder = (holder == 1 - h -> NOBODY : holder)
  fi
}

active proctype world() {
  atomic {
    host[0].life = serving;
    host[0].track = attached;
    host[0].has_session = true;
    host[0].silence = CALL_LEASE;
    host[0].wait = (planted(detaches_with_old_wait) -> CALL_LEASE : 0);
    host[1].life = serving
  }
  do
  :: atomic {
    printf("time passes\n");
    pass_time(0);
    pass_time(1);
    count_down(life_left);
    is_running = life_left > 0
  }
  :: atomic { is_running -> printf("worker has the result\n"); is_running = false; life_left = 0 }
  :: atomic { worker_meets_host(0) }
  :: atomic { worker_meets_host(1) }
  :: atomic { engine_acts(0) }
  :: atomic { engine_acts(1) }
  :: atomic { host_changes(0) }
  :: atomic { host_changes(1) }
  od
}
