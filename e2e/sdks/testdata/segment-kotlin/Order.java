import com.segment.analytics.kotlin.core.RequestFactory;
import com.segment.analytics.kotlin.core.Telemetry;
import com.segment.analytics.kotlin.core.compat.ConfigurationBuilder;
import com.segment.analytics.kotlin.core.compat.JavaAnalytics;
import com.segment.analytics.kotlin.core.utilities.InMemoryStorageProvider;
import java.net.HttpURLConnection;

/** Sends one event with Segment's SDK for Kotlin, and retries until the process is stopped. */
class Order {
  public static void main(String[] args) throws InterruptedException {
    String host = args[0] + "/v1";
    Telemetry.INSTANCE.setEnable(false);
    Telemetry.INSTANCE.setHost(host);
    var configuration = new ConfigurationBuilder(args[1]).setApplication("test").setApiHost(host).setCdnHost(host)
        .setFlushInterval(1)
        .setRequestFactory(new RequestFactory() {
          // The SDK always uses HTTPS; the test's gateway speaks HTTP.
          @Override public HttpURLConnection openConnection(String url) {
            if (!url.startsWith("https://" + host + "/")) throw new IllegalArgumentException(url);
            return super.openConnection(url.replace("https://", "http://"));
          }
        }).build();
    configuration.setStorageProvider(new InMemoryStorageProvider());
    new JavaAnalytics(configuration).track("Order Completed");
    Thread.currentThread().join();
  }
}
