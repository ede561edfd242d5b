package versus;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.core.JsonFactory;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.streams.processor.PunctuationType;
import org.apache.kafka.streams.processor.api.Processor;
import org.apache.kafka.streams.processor.api.ProcessorContext;
import org.apache.kafka.streams.processor.api.Record;
import org.apache.kafka.streams.state.KeyValueIterator;
import org.apache.kafka.streams.state.KeyValueStore;

/** The audiences of audiences.yaml for one partition. One store has the users, and another their deadlines in order of time. */
final class Audiences implements Processor<String, byte[], String, byte[]> {
  private static final JsonFactory JSON = new JsonFactory();

  private final AtomicReference<CountDownLatch> commitRequest;
  private CountDownLatch lastRequest;
  private boolean committing;

  private ProcessorContext<String, byte[]> context;
  private KeyValueStore<String, byte[]> users;
  private KeyValueStore<byte[], byte[]> timers;
  private long earliest; // no timer is before this, so a scan need not pass RocksDB's tombstones again
  private long lag; // of the last event, in milliseconds

  Audiences(AtomicReference<CountDownLatch> commitRequest) {
    this.commitRequest = commitRequest;
  }

  @Override
  public void init(ProcessorContext<String, byte[]> context) {
    this.context = context;
    users = context.getStateStore("users");
    timers = context.getStateStore("timers");
    context.schedule(Duration.ofMillis(50), PunctuationType.WALL_CLOCK_TIME, now -> {
      fireTimers(now - lag); // a deadline must not overtake the events of a backlog
      serveCommitRequest();
    });
  }

  @Override
  public void process(Record<String, byte[]> event) {
    lag = context.currentSystemTimeMs() - event.timestamp();
    User user = User.decode(users.get(event.key()));
    String messageId = apply(user, event.value(), event.timestamp());
    settle(event.key(), user, event.timestamp(), messageId);
  }

  /** Reads as much of an event as the audiences need, and returns its id. */
  private static String apply(User user, byte[] event, long now) {
    String messageId = "";
    String type = "";
    String name = "";
    try (JsonParser parser = JSON.createParser(event)) {
      parser.nextToken();
      while (parser.nextToken() == JsonToken.FIELD_NAME) {
        String field = parser.currentName();
        parser.nextToken();
        switch (field) {
          case "messageId" -> messageId = parser.getText();
          case "type" -> type = parser.getText();
          case "event", "name" -> name = parser.getText();
          case "traits" -> applyTraits(user, parser);
          default -> parser.skipChildren();
        }
      }
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    user.record(type, name, now);
    return messageId;
  }

  private static void applyTraits(User user, JsonParser parser) throws IOException {
    while (parser.nextToken() == JsonToken.FIELD_NAME) {
      String trait = parser.currentName();
      parser.nextToken();
      if (trait.equals("plan")) {
        user.free = parser.getText().equals("free");
      }
      parser.skipChildren();
    }
  }

  /** Sends a user's transitions, sets their timer and stores them. */
  private void settle(String key, User user, long now, String messageId) {
    int memberships = user.evaluate(now);
    for (int i = 0; i < User.AUDIENCES.length; i++) {
      int bit = 1 << i;
      if ((memberships & bit) != (user.memberships & bit)) {
        String type = (memberships & bit) != 0 ? "entered" : "exited";
        String body = "{\"type\":\"" + type + "\",\"audience\":\"" + User.AUDIENCES[i] + "\",\"key\":\"" + key + "\",\"at\":" + now
            + ",\"event\":{\"messageId\":\"" + messageId + "\"}}";
        context.forward(new Record<>(key, body.getBytes(UTF_8), now));
      }
    }
    user.memberships = memberships;
    setTimer(key, user, user.nextDeadline());
    users.put(key, user.encode());
  }

  private void setTimer(String key, User user, long at) {
    if (at == user.timer) {
      return;
    }
    if (user.timer != User.NEVER) {
      timers.delete(timerKey(user.timer, key));
    }
    if (at != User.NEVER) {
      timers.put(timerKey(at, key), new byte[0]);
      earliest = Math.min(earliest, at);
    }
    user.timer = at;
  }

  private static byte[] timerKey(long at, String key) {
    byte[] bytes = key.getBytes(UTF_8);
    return ByteBuffer.allocate(Long.BYTES + bytes.length).putLong(at).put(bytes).array();
  }

  private void fireTimers(long now) {
    long from = earliest;
    if (from > now) {
      return;
    }
    earliest = now + 1;
    try (KeyValueIterator<byte[], byte[]> due = timers.range(timerKey(from, ""), timerKey(now + 1, ""))) {
      while (due.hasNext()) {
        byte[] timer = due.next().key;
        String key = new String(timer, Long.BYTES, timer.length - Long.BYTES, UTF_8);
        settle(key, User.decode(users.get(key)), now, "");
      }
    }
  }

  /** Asks for a commit, which the thread makes before its next punctuation, and confirms it in that one. */
  private void serveCommitRequest() {
    if (committing) {
      committing = false;
      lastRequest.countDown();
    }
    CountDownLatch request = commitRequest.get();
    if (request != lastRequest) {
      lastRequest = request;
      committing = true;
      context.commit();
    }
  }
}
