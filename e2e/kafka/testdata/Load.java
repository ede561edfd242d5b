package versus;

import java.io.BufferedReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Sends events and receives transitions. Its arguments are the broker and the subscriber's isolation level. */
public final class Load {
  private final String broker;
  private final Admin admin;
  private final Map<String, KafkaProducer<String, String>> producers = new HashMap<>(); // by linger.ms
  private final Queue<String> received = new ConcurrentLinkedQueue<>();
  private long sent;

  public static void main(String[] args) throws Exception {
    Load load = new Load(args[0]);
    Control.serve(Map.of("/send", load::send, "/take", body -> load.take(), "/uncommitted", body -> load.uncommitted()));
    load.subscribe(args[1]);
  }

  private Load(String broker) {
    this.broker = broker;
    admin = Admin.create(Map.of("bootstrap.servers", broker));
  }

  /**
   * Sends events, waits for their acknowledgements, and returns the time at which the first was due. The first line has
   * the rate per second, or 0 for full speed, and linger.ms. Each further line has a key and an event.
   */
  private String send(BufferedReader lines) throws Exception {
    String[] header = lines.readLine().split(" ");
    long rate = Long.parseLong(header[0]);
    KafkaProducer<String, String> producer = producers.computeIfAbsent(header[1], this::newProducer);
    AtomicReference<Exception> failure = new AtomicReference<>();
    long start = System.nanoTime();
    long count = 0;
    for (String line = lines.readLine(); line != null; line = lines.readLine()) {
      if (rate > 0) {
        sleepUntil(start + count * 1_000_000_000L / rate);
      }
      int space = line.indexOf(' ');
      var event = new ProducerRecord<>(Application.EVENTS, line.substring(0, space), line.substring(space + 1));
      producer.send(event, (metadata, error) -> failure.compareAndSet(null, error));
      count++;
    }
    producer.flush();
    if (failure.get() != null) {
      throw failure.get();
    }
    sent += count;
    return Long.toString(start);
  }

  private KafkaProducer<String, String> newProducer(String linger) {
    Map<String, Object> settings = Map.of("bootstrap.servers", broker, "linger.ms", linger, "batch.size", 64 << 10);
    return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
  }

  private static void sleepUntil(long nanoTime) {
    while (nanoTime - System.nanoTime() > 0) {
      LockSupport.parkNanos(nanoTime - System.nanoTime());
    }
  }

  /** Receives transitions until the process is killed. */
  private void subscribe(String isolation) {
    Map<String, Object> settings = Map.of("bootstrap.servers", broker, "isolation.level", isolation, "auto.offset.reset", "earliest");
    List<TopicPartition> partitions = IntStream.range(0, Application.PARTITIONS).mapToObj(p -> new TopicPartition(Application.TRANSITIONS, p)).toList();
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.assign(partitions);
      while (true) {
        var transitions = consumer.poll(Duration.ofSeconds(1));
        long now = System.nanoTime();
        transitions.forEach(transition -> received.add(now + " " + transition.value()));
      }
    }
  }

  /** Returns the transitions since the last call, each on a line after the time of its arrival. */
  private String take() {
    StringBuilder lines = new StringBuilder();
    for (String line = received.poll(); line != null; line = received.poll()) {
      lines.append(line).append('\n');
    }
    return lines.toString();
  }

  /** Returns the number of events that the application has not committed. */
  private String uncommitted() throws Exception {
    var offsets = admin.listConsumerGroupOffsets(Application.GROUP).partitionsToOffsetAndMetadata().get();
    return Long.toString(sent - offsets.values().stream().mapToLong(committed -> committed.offset()).sum());
  }
}
