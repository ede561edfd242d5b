package versus;

import java.io.BufferedReader;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.state.Stores;

/** Runs {@link Audiences} in Kafka Streams. Its arguments are the broker, the state directory and the guarantee. */
public final class Application {
  static final String GROUP = "audiences";
  static final String EVENTS = "events";
  static final String TRANSITIONS = "transitions";
  static final int PARTITIONS = 4;
  private static final int THREADS = 2;

  private final Properties settings = new Properties();
  private final AtomicReference<CountDownLatch> commitRequest = new AtomicReference<>();
  private KafkaStreams streams;

  public static void main(String[] args) throws Exception {
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", args[0]))) {
      admin.createTopics(List.of(new NewTopic(EVENTS, PARTITIONS, (short) 1), new NewTopic(TRANSITIONS, PARTITIONS, (short) 1))).all().get();
    }
    Application application = new Application(args[0], args[1], args[2]);
    Control.serve(Map.of("/start", application::start, "/commit", body -> application.commit()));
  }

  private Application(String broker, String stateDirectory, String guarantee) {
    settings.put(StreamsConfig.APPLICATION_ID_CONFIG, GROUP);
    settings.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, broker);
    settings.put(StreamsConfig.STATE_DIR_CONFIG, stateDirectory);
    settings.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, guarantee);
    settings.put(StreamsConfig.NUM_STREAM_THREADS_CONFIG, THREADS);
  }

  private Topology topology() {
    var users = Stores.keyValueStoreBuilder(Stores.persistentKeyValueStore("users"), Serdes.String(), Serdes.ByteArray());
    var timers = Stores.keyValueStoreBuilder(Stores.persistentKeyValueStore("timers"), Serdes.ByteArray(), Serdes.ByteArray());
    if (!"0".equals(settings.get(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG))) {
      users.withCachingEnabled();
    }
    return new Topology()
        .addSource("source", Serdes.String().deserializer(), Serdes.ByteArray().deserializer(), EVENTS)
        .addProcessor("audiences", () -> new Audiences(commitRequest), "source")
        .addStateStore(users, "audiences")
        .addStateStore(timers, "audiences")
        .addSink("sink", TRANSITIONS, Serdes.String().serializer(), Serdes.ByteArray().serializer(), "audiences");
  }

  /** Starts or restarts the topology with further settings, and waits until every task runs. */
  private String start(BufferedReader furtherSettings) throws Exception {
    if (streams != null) {
      streams.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
    }
    settings.load(furtherSettings);
    streams = new KafkaStreams(topology(), settings);
    streams.start();
    return commit();
  }

  /** Waits until every task has committed, which writes its cached users to the changelog. */
  private String commit() throws Exception {
    CountDownLatch committed = new CountDownLatch(PARTITIONS);
    commitRequest.set(committed);
    if (!committed.await(2, TimeUnit.MINUTES)) {
      throw new TimeoutException(committed.getCount() + " tasks did not commit; the state is " + streams.state());
    }
    return "";
  }
}
